package cookies

import (
	"bytes"
	"testing"
)

// values has the value of the cookie id, by headers with a newline between them.
var values = map[string]string{
	"a=1; id=x=; b=2":  "x=",
	"a=1\nid=x\nb=2":   "x",
	";;\t id = x y ;":  "x y",
	"id=x; id=y":       "x",
	"id; id=x":         "x",
	`a="; id=x; b="`:   "x",
	`id=""x""`:         `"x"`,
	`id="x`:            `"x`,
	`id={"a":1,"b":2}`: `{"a":1,"b":2}`,
	"a=1, id=x":        "",
	"ID=x; %69d=x":     "",
	"\u00a0id=x":       "",
	"id\u2000=x":       "",
	"=id=x":            "",
}

func TestFirst(t *testing.T) {
	for headers, want := range values {
		if got := First("id", bytes.Split([]byte(headers), []byte("\n"))...); string(got) != want {
			t.Errorf("%q: %q, want %q", headers, got, want)
		}
	}
}

// No cookie hides a later one, and it does not matter how they are spread over headers.
func FuzzFirst(f *testing.F) {
	for headers := range values {
		f.Add(headers)
	}
	f.Fuzz(func(t *testing.T, before string) {
		apart, joined := First("id", []byte(before), []byte("id=last")), First("id", []byte(before+"; id=last"))
		if !bytes.Equal(apart, joined) || bytes.Contains(apart, []byte(";")) || (!bytes.Contains([]byte(before), []byte("id")) && string(apart) != "last") {
			t.Errorf("%q apart, %q joined", apart, joined)
		}
	})
}
