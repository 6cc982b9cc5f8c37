package backend

import (
	"strings"
	"testing"
)

var logins = map[string]Login{
	`a=1; sid="x"; b=2`: {"x", `sid="x"`},
	"sid=x;a=1;sid=y":   {"x", "sid=x; sid=y"},
	"sid=; sid=y":       {"", "sid=; sid=y"},
	"sid.1=y; a.0=1; sid.0=x; sid.=1; sid.x=1": {"", "sid.1=y; sid.0=x"},
	"sid=chunks-2; sidC1=x; sidC2=y":           {"chunks-2", "sid=chunks-2; sidC1=x; sidC2=y"},
	"sid=x; sid.sig=y":                         {"x", "sid=x; sid.sig=y"},
	"sid=x; sid2=1; sid_2=1; sidebar=1; SID=1": {"x", "sid=x"},
	`sid=""; sid.sig=y; sid; a=1, sid=x`:       {},
}

func TestBackendGetsTheLoginAndNoOtherCookie(t *testing.T) {
	for header, want := range logins {
		if got := readLogin([]byte(header), "sid"); got != want {
			t.Errorf("%s: %q, want %q", header, got, want)
		}
	}
}

func FuzzLogin(f *testing.F) {
	for header := range logins {
		f.Add([]byte(header))
	}
	f.Fuzz(func(t *testing.T, header []byte) {
		got := readLogin(header, "sid")
		if readLogin([]byte(got.Header), "sid") != got || strings.Count(got.Header, ";") != strings.Count(got.Header, "; sid") {
			t.Errorf("%q", got)
		}
	})
}
