package movewire

import (
	"strings"
	"testing"
)

const someClientID = "AAAAAAAA0123456789012345678901"

func TestArgumentsOfARequest(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]Request{
		"":                                {},
		" opaque":                         {Verb: Opaque},
		" report":                         {Verb: Report},
		" release " + someClientID:        {Verb: Release, ClientID: someClientID},
		" session " + someClientID:        {Verb: Session, ClientID: someClientID},
		" claim":                          {},
		" find short":                     {},
		" find " + someClientID + " more": {},
		" later " + someClientID:          {},
	} {
		if verb, id := ParseArguments(text); verb != want.Verb || id != want.ClientID {
			t.Errorf("%q gives %q and %q, want %+v", text, verb, id, want)
		}
	}
}

func TestUnknownReasonsBecomeOneLabel(t *testing.T) {
	t.Parallel()
	for reason, want := range map[Reason]Reason{Login: Login, "later": Ended, "": Ended, Continued: Ended} {
		if got := reason.OrEnded(); got != want {
			t.Errorf("%q becomes %q, want %q", reason, got, want)
		}
	}
}

// What was read can be written into a header, and reads the same again.
func FuzzParseArguments(f *testing.F) {
	f.Add(" release " + someClientID)
	f.Add(" opaque\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		r := Request{Key: "KEY"}
		r.Verb, r.ClientID = ParseArguments(text)
		written := r.String()
		verb, id := ParseArguments(strings.TrimPrefix(written, r.Key))
		if verb != r.Verb || id != r.ClientID || strings.ContainsAny(written, "\r\n\x00") {
			t.Errorf("%q is written as %q, which gives %q and %q", text, written, verb, id)
		}
	})
}
