package metafields

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func mustParse(t *testing.T, text string) *Template {
	t.Helper()
	template, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return template
}

func TestFieldsGoOnlyIntoMetaMessages(t *testing.T) {
	t.Parallel()
	const publish = `{"channel":"/a","data":{"channel":"/meta/x"}}`
	const request = `[{"id":"1","channel":"/meta/connect","ext":{"ack":3}},` + publish + `]`
	const want = `[{"id":"1","channel":"/meta/connect","user":7,"ext":{"key":"k7","ack":3}},` + publish + `]`
	if got := Add([]byte(request), mustParse(t, ` {"user":{n},"ext":{"key":"k{n}"}}`).For(7)); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := Add([]byte(request), mustParse(t, "").For(7)); string(got) != request {
		t.Errorf("without fields, got %s, want %s", got, request)
	}
}

func TestInvalidFieldsAreRefusedWithoutTheirValues(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"key":hush}`:                     "invalid JSON at byte 8",
		`["hush"]`:                         "must be a JSON object",
		`null`:                             "must be a JSON object",
		`{"clientId":"hush"}`:              "clientId belongs to the Bayeux protocol",
		`{"ext":"hush"}`:                   "ext must be an object",
		`{"ext":{"ack":"hush"}}`:           "belong to the client",
		`{"ext":{"halley.resume":"hush"}}`: "belong to the client",
	} {
		_, err := Parse(text)
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hush") {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestHideRemovesTheValues(t *testing.T) {
	t.Parallel()
	template := mustParse(t, `{"user":"u{n}","level":403,"pin":9876,"ext":{"keys":["a","p\"w","0123456789abcdefghijklmnop"]}}`)
	got := template.Hide(`403:u12,9876:bad a "p\"w" 0123456789abcdefghi`)
	if want := `403:xxxxx,xxxxx:bad xxxxx "xxxxx" xxxxx`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestHideRemovesAValueThatIsEscapedToASCII(t *testing.T) {
	t.Parallel()
	if got, want := mustParse(t, `{"key":"süß"}`).Hide(fmt.Sprintf("bad %+q", "süß")), `bad "xxxxx"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLongValuesAndWordsAreHiddenEverywhere(t *testing.T) {
	t.Parallel()
	template := mustParse(t, `{"a":"Bearer Zq8vK2mX","b":"ann:sesame99","c":"ü/b+c d~e","d":"account{n}"}`)
	for text, want := range map[string]string{
		"bad Bearer Zq8vK2mX":         "bad xxxxx",
		"Zq8vK2mX is no Bearer token": "xxxxx is no Bearer token",
		"token%3DZq8vK2mX":            "token%3Dxxxxx",
		"mysql -psesame99":            "mysql -pxxxxx",
		"%C3%BC%2Fb%2Bc+d%7Ee":        "xxxxx",
		"%c3%bc/b%2bc%20d~e":          "xxxxx",
		"account12":                   "xxxxx",
	} {
		if all, long := template.Hide(text), template.HideLong(text); all != want || long != want {
			t.Errorf("%s: got %q from Hide and %q from HideLong, want %q", text, all, long, want)
		}
	}
}

func TestHideLongLeavesShortValues(t *testing.T) {
	t.Parallel()
	const text = "after 1.00 s: restart web-1 süßsüß"
	for _, fields := range []string{"", `{"a":"1","b":"restart","c":"web-{n}","d":"süßsüß"}`} {
		if got := mustParse(t, fields).HideLong(text); got != text {
			t.Errorf("%s: got %q, want %q", fields, got, text)
		}
	}
}

func FuzzFields(f *testing.F) {
	f.Add(`{"user":"u{n}","ext":{"a":[{n},null]}}`)
	f.Fuzz(func(t *testing.T, text string) {
		template, err := Parse(text)
		if err != nil {
			return
		}
		var got []map[string]json.RawMessage
		request := Add([]byte(`[{"channel":"/meta/connect","ext":{"ack":1}}]`), template.For(1))
		if err := json.Unmarshal(request, &got); err != nil || string(got[0]["channel"]) != `"/meta/connect"` {
			t.Errorf("got %s with the error %v, want a connect", request, err)
		}
	})
}
