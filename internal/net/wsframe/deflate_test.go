package wsframe

import (
	"strings"
	"testing"
)

func TestAcceptDeflate(t *testing.T) {
	const plain = "permessage-deflate; server_no_context_takeover; client_no_context_takeover"
	for _, c := range []struct{ offers, want string }{
		{"permessage-deflate", plain},
		{"permessage-deflate; client_max_window_bits", plain},
		{"permessage-deflate;client_max_window_bits=9 ; server_no_context_takeover", plain},
		{"permessage-deflate; server_max_window_bits=15", plain + "; server_max_window_bits=15"},
		{`permessage-deflate; server_max_window_bits="15"`, plain + "; server_max_window_bits=15"},

		// A smaller window cannot be kept; the client may have offered to do without.
		{"permessage-deflate; server_max_window_bits=9", ""},
		{"permessage-deflate; server_max_window_bits=14, permessage-deflate; client_max_window_bits", plain},
		{"permessage-deflate; server_max_window_bits=14\npermessage-deflate", plain},

		// RFC 7692, 7.1: unknown parameters, bad values and repetitions are to be declined.
		{"permessage-deflate; x", ""},
		{"permessage-deflate;", ""},
		{"permessage-deflate; server_max_window_bits", ""},
		{"permessage-deflate; server_max_window_bits=16", ""},
		{"permessage-deflate; client_max_window_bits=7", ""},
		{"permessage-deflate; client_max_window_bits=08", ""},
		{"permessage-deflate; client_max_window_bits=", ""},
		{"permessage-deflate; server_no_context_takeover=1", ""},
		{"permessage-deflate; client_no_context_takeover; client_no_context_takeover", ""},
		{"permessage-deflate-2", ""},
		{"x-webkit-deflate-frame", ""},
		{"", ""},
	} {
		var lists [][]byte
		for list := range strings.SplitSeq(c.offers, "\n") {
			lists = append(lists, []byte(list))
		}
		if got := AcceptDeflate(lists); got != c.want {
			t.Errorf("%q: %q, want %q", c.offers, got, c.want)
		}
	}
}

// A compression bomb is inflated only to just past the limit, and a corrupt message does not affect the next.
func TestInflateStopsAtTheLimit(t *testing.T) {
	const limit = 1000
	frame := TextFrame(true, make([]byte, 16<<20))
	_, header := ParseHeader(frame)
	bomb := frame[header:]
	given := 0
	if err := Inflate(bomb, limit, func(p []byte) { given = len(p) }); err != nil || given != limit+1 {
		t.Errorf("%d bytes are given: %v", given, err)
	}
	if err := Inflate(bomb[:len(bomb)/2], 32<<20, func([]byte) { t.Error("a piece is given") }); err == nil {
		t.Error("a piece is taken for the whole")
	}
	frame = TextFrame(true, []byte("[]"))
	if err := Inflate(frame[2:], limit, func(p []byte) {
		if string(p) != "[]" {
			t.Errorf("%q", p)
		}
	}); err != nil {
		t.Error(err)
	}
}
