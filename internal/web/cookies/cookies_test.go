package cookies

import (
	"bytes"
	"math/rand/v2"
	"slices"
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

// Named searches where All splits, and both must find the same cookies.
func TestNamedAgreesWithAll(t *testing.T) {
	t.Parallel()
	pieces := []string{"id", "id=", "; id=", "i", "d", "ID", "x", "=", ";", " ", "\t", `"`, ","}
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		headers := make([][]byte, random.IntN(4))
		for i := range headers {
			for range random.IntN(12) {
				headers[i] = append(headers[i], pieces[random.IntN(len(pieces))]...)
			}
		}
		var want [][]byte
		for name, value := range All(headers...) {
			if string(name) == "id" {
				want = append(want, Unquote(value))
			}
		}
		if got := slices.Collect(Named("id", headers...)); !slices.EqualFunc(got, want, bytes.Equal) {
			t.Fatalf("%q: %q, want %q", headers, got, want)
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
