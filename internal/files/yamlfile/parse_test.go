package yamlfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/goccy/go-yaml/lexer"
)

// numbered repeats a format, whose arguments are the number of the repetition and that of the one before.
func numbered(format string, count int) string {
	var b strings.Builder
	for i := range count {
		fmt.Fprintf(&b, format, i+1, i)
	}
	return b.String()
}

func indented(line string, depth int) string {
	var b strings.Builder
	for i := range depth {
		b.WriteString(strings.Repeat(" ", i) + line + "\n")
	}
	return b.String()
}

func TestDepthIsLimitedTo100Levels(t *testing.T) {
	t.Parallel()
	for name, nested := range map[string]func(int) string{
		"brackets":        func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) },
		"braces":          func(n int) string { return strings.Repeat("{a: ", n) + "1" + strings.Repeat("}", n) },
		"dashes":          func(n int) string { return strings.Repeat("- ", n) + "a" },
		"indented keys":   func(n int) string { return indented("a:", n) },
		"indented dashes": func(n int) string { return indented("-", n) },
	} {
		if _, err := Parse([]byte(nested(100))); err != nil {
			t.Errorf("%s: 100 levels are refused: %v", name, err)
		}
		if _, err := Parse([]byte(nested(101))); err == nil || !strings.Contains(err.Error(), "more than 100 levels") {
			t.Errorf("%s: 101 levels: got %v, want a refusal", name, err)
		}
	}
}

// The parser nests each of these when it is repeated, although most of them do not look like it.
func TestDepthIsRefusedBeforeParsing(t *testing.T) {
	t.Parallel()
	for _, part := range []string{"[", "{a: ", "- ", "!t ", "-\na:\n", "-\n? a\n", "-\n&x a:\n", "a: !t\n", "- !t # c\n", "a:\n &x\n", " ? \na: &x\n"} {
		if checkTokens(lexer.Tokenize(strings.Repeat(part, 300))) == nil {
			t.Errorf("%q, repeated, reaches the parser", part)
		}
	}
}

func TestFilesThatWouldExhaustMemoryAreRefused(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ text, want string }{
		"doubling lists":        {"- &a0 [x]\n" + numbered("- &a%d [*a%d, *a%[2]d]\n", 40), "aliases that stand for more than 4 MiB"},
		"redefined anchors":     {"- &o\n  - &a0 x\n" + numbered("  - &a%d x%d\n", 40) + numbered("- &a%d [*o, *a%d, *a%[2]d]\n", 40), "aliases that stand for more than 4 MiB"},
		"doubling merges":       {"- &a0 {k: v}\n" + numbered("- &a%d {<<: [*a%d, *a%[2]d]}\n", 30), "aliases that stand for more than 4 MiB"},
		"a long text, repeated": {"- &a " + strings.Repeat("x", 10_000) + strings.Repeat("\n- *a", 500), "aliases that stand for more than 4 MiB"},
		"a chain of aliases":    {"- &a0 [x]\n" + numbered("- &a%d [*a%d]\n", 200), "more than 100 levels"},
		"a merge of itself":     {"&a {<<: *a}", "more than 100 levels"},
		"an alias of itself":    {"- &a !t *a", "more than 100 levels"},
		"a long key":            {strings.Repeat("k", 50_000) + ": [" + strings.Repeat("a,", 2000) + "]", "keys that are too long"},
		"a flood of commas":     {"[" + strings.Repeat("a,", maxMarks) + "]", "more than 500000 punctuation marks"},
	} {
		if _, err := Parse([]byte(c.text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %.200v, want %q", name, err, c.want)
		}
	}
}

func TestLongFilesAreNotTakenForDeep(t *testing.T) {
	t.Parallel()
	for _, entry := range []string{
		"- a\n", "-\n", "- url: a\n  allow:\n  - b\n", "-\n  url: a\n", "- {url: a, allow: [b, c]}\n", "- !!map\n  url: !!str a\n",
		"- &b\n  url: a\n", "- &b !!str a\n", "- <<: *a\n  name: b\n", "- url: |\n    a\n",
	} {
		var got map[string][]any
		if _, err := Decode([]byte("list:\n- &a {url: a}\n"+strings.Repeat(entry, 300)), &got); err != nil || len(got["list"]) != 301 {
			t.Errorf("%q: got %d entries and %.200v, want 301", entry, len(got["list"]), err)
		}
	}
}

// FuzzDecode repeats a part of a file, since it takes many repetitions to reach a limit. Nothing may panic or hang.
func FuzzDecode(f *testing.F) {
	f.Add("a: ", "[", "]")
	f.Add("", "-\na: !t\n", "")
	f.Add("- &a {k: [v]}\n", "- &a {<<: [*a, *a]}\n", "---\nb")
	f.Add("%YAML 1.2\n---\n", "- !!map {? a : 010}\n", "...")
	f.Fuzz(func(t *testing.T, head, part, tail string) {
		if len(part) > 64 {
			t.Skip("a long part only costs time")
		}
		data := []byte(head + strings.Repeat(part, 250) + tail)
		var v any
		_, _ = Decode(data, &v) // It must not panic.
	})
}
