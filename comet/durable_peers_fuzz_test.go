package comet

import (
	"testing"

	"github.com/halleycomet/halley/bayeux"
)

// Whatever a linked comet says, it is denied only messages on channels that it has named.
func FuzzStoreReport(f *testing.F) {
	for _, seed := range []string{``, `null`, `[]`, `{"channels":7}`, `{"channels":["","x","/*/a"]}`, `{"channels":["/a/**"],"log":"1","up":true}`} {
		f.Add(seed)
	}
	own := storeReport{Channels: []string{"/a/**"}, Log: "1"}
	f.Fuzz(func(t *testing.T, text string) {
		r := parseStoreReport(bayeux.RawJSON(text))
		for _, name := range r.Channels {
			if !bayeux.ValidChannel(name) {
				t.Errorf("%q was taken for a channel", name)
			}
		}
		if reads := r.sharesLog(own.identity()) && r.coversChannel("/a/b/c"); r.mismatchWith(&own) == "" && !reads {
			t.Errorf("%+v agrees, and does not read the store", r)
		}
	})
}
