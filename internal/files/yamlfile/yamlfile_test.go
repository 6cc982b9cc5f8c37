package yamlfile

import (
	"strings"
	"testing"
)

func TestUnread(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{
		"":                                   0,
		"a: 1\n":                             0,
		"# c\n---\na: 1\n...\n# c\n":         0,
		"%YAML 1.2\n---\na: 1\n---\n":        0,
		"a: |\n  x\n  ---\n  y\nb: '---'\n":  0,
		"a: 1\n---\n# c\nb: 2\n":             4,
		"a: 1\r\n---\r\nb: 2\r\n":            3,
		"- a\n...\n- b\n":                    3,
		"a: 1\n---\n---\nb: 2\n":             4,
		"---\n# only a comment\n---\na: 1\n": 4,
	} {
		if got := Unread([]byte(text)); got != want {
			t.Errorf("%q: line %d, want %d", text, got, want)
		}
	}
}

func TestScalarsKeepTheirSpelling(t *testing.T) {
	t.Parallel()
	var got map[string]Scalar
	const text = "%YAML 1.2\n---\na: &n 010\nb: *n\nc: '010'\nd: !!str 010\ne: 1.10\nf: word\ng:\n---\na: 2\n"
	if _, err := Decode([]byte(text), &got); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]Scalar{
		"a": {uint64(8), "010", 3}, "b": {uint64(8), "010", 3}, "c": {"010", "", 5}, "d": {"010", "", 6},
		"e": {1.1, "1.10", 7}, "f": {"word", "word", 8},
	} {
		if s := got[key]; s != want || s.LeadingZero() != (want.Text == "010") {
			t.Errorf("%s: %#v, want %#v", key, s, want)
		}
	}
	if got["g"].Value != nil {
		t.Errorf("g: %#v", got["g"])
	}
}

func TestUnknownTags(t *testing.T) {
	t.Parallel()
	if got, _ := Decode([]byte("a: !!str x\nb: !not admin\nc: '!x'\n"), new(any)); len(got) != 1 || !strings.HasPrefix(got[0].Error(), `line 2: the tag "!not"`) {
		t.Errorf("ignored: %v", got)
	}
	var v struct{ Allow []string }
	if _, err := Decode([]byte("allow: !all publish\n"), &v); err == nil || !strings.HasPrefix(err.Error(), "line 1: the tag") {
		t.Errorf("a tag in place of a sequence: %v", err)
	}
}
