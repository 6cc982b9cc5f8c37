package scanner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/sticky"
)

var scanned = []struct {
	text string
	ok   bool
}{
	{`[{"id":"1","channel":"/chat","clientId":"abcdefgh0123456789","data":"x"}]`, true},
	{`[{"id":"1","channel":"/meta/connect","clientId":"abcdefgh0123456789","connectionType":"long-polling"}]`, true},
	{`[ {"channel" : "/a", "data":{"x":[1,-2.5e+7,true,false,null,{}, [], "q\"\n"],"ä":"ö"}} , {"clientId":"z"} ] `, true},
	{`[{"id":"1","channel":"/meta/subscribe","clientId":"x","subscription":["/a","/b"]},{"channel":"/meta/connect","clientId":"y"}]`, true},
	{`[{"channel":"/meta/connect","clientId":"y"},{"channel":"/a","clientId":"z"}]`, true},
	{`[{"channel":"/a","clientId":"z"},{"channel":"/a","clientId":"` + sticky.NewClientID("abcdefgh") + `"},{"channel":"/a","clientId":"y"}]`, true},
	{`[{"clientId":"` + sticky.NewClientID("abcdefgh") + `"},{"clientId":"y"},{"clientId":"` + sticky.NewClientID("ijklmnop") + `"}]`, true},
	{`[{"a":` + strings.Repeat("[", maxDepth) + strings.Repeat("]", maxDepth) + `}]`, true},
	{`[{"a":` + strings.Repeat("[", maxDepth+1) + strings.Repeat("]", maxDepth+1) + `}]`, false},
	{`[{"id":"1","channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`, false},
	{`[]`, false},
	{`{"channel":"/a"}`, false},
	{`[{}]`, false},
	{`[{"channel":"/a","channel":"/b"}]`, false},
	{`[{"ch\u0061nnel":"/a"}]`, false},
	{`[{"channel":"/meta\/handshake"}]`, false},
	{`[{"channel":1}]`, false},
	{`[{"a":01}]`, false},
	{`[{"a":1.}]`, false},
	{`[{"a":"\x"}]`, false},
	{"[{\"a\":\"\xff\"}]", false},
	{`[{"a":tru}]`, false},
	{`[{"a":1},]`, false},
	{`[{"a":1}]x`, false},
	{`[{"a":1}`, false},
	{`[{"id":12,"channel":"/a","successful":true}]`, true},
	{`[{"id":null,"channel":"/a"}]`, false},
	{`[{"id":""","channel":"/a"}]`, false},
}

func TestScan(t *testing.T) {
	for _, c := range scanned {
		if _, ok := Scan([]byte(c.text)); ok != c.ok {
			t.Errorf("%s: %v, want %v", c.text, ok, c.ok)
		}
		sameAsParser(t, []byte(c.text))
	}
}

// sameAsParser fails when Scan found something else than the parser does.
func sameAsParser(t *testing.T, text []byte) {
	t.Helper()
	got, ok := Scan(text)
	if !ok {
		return
	}
	messages, err := bayeux.Parse(text)
	if err != nil {
		t.Fatalf("%q: taken, and refused by the parser: %v", text, err)
	}
	i := 0
	Each(text, func(o Outline) bool {
		if got, want := texts(o), texts(OutlineOf(&messages[i])); got != want {
			t.Fatalf("%q: message %d is outlined as %s, want %s", text, i, got, want)
		}
		i++
		return true
	})
	if parsed := FactsOf(messages); got != parsed {
		t.Fatalf("%q: %+v; by the parser %+v", text, got, parsed)
	}
	if texts := bayeux.Texts("application/x-www-form-urlencoded", text); len(texts) != 1 || string(texts[0]) != string(text) {
		t.Fatalf("%q is a form", text)
	}
}

func texts(o Outline) string {
	return fmt.Sprintf("%q %q %q %q %v", o.Channel, o.ID, o.ClientID, o.Subscription, o.Reply)
}

func FuzzScan(f *testing.F) {
	for _, c := range scanned {
		f.Add([]byte(c.text))
	}
	f.Fuzz(sameAsParser)
}

func BenchmarkScan(b *testing.B) {
	text := []byte(`[{"id":"1","channel":"/chat","clientId":"abcdefgh0123456789","data":"x"}]`)
	b.Run("scanner", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			Scan(text)
		}
	})
	b.Run("parser", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			messages, _ := bayeux.Parse(text)
			FactsOf(messages)
		}
	})
}

// Every byte is classified correctly at every position of a word.
func TestPlainPrefix(t *testing.T) {
	for c := range 256 {
		for at := range 19 {
			p := []byte(" !#[]~\x7fa !#[]~\x7fa !#")
			p[at] = byte(c)
			want := len(p)
			if c < ' ' || c > 0x7f || c == '"' || c == '\\' {
				want = at
			}
			if got := unescapedPrefixLen(p); got != want {
				t.Fatalf("%q: %d, want %d", p, got, want)
			}
		}
	}
}
