package wssession

import (
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

func TestSawOnlyReplies(t *testing.T) {
	t.Parallel()
	reply := wsframe.TextFrame(false, []byte(`[{"id":"1","channel":"/meta/connect","successful":true}]`))
	delivery := wsframe.TextFrame(false, []byte(`[{"channel":"/a","data":{"successful":true}}]`))
	for name, c := range map[string]struct {
		bytes []byte
		want  bool
	}{
		"reply":                 {reply, true},
		"delivery":              {delivery, false},
		"both":                  {slices.Concat(delivery, reply), false},
		"reply, and some bytes": {slices.Concat(reply, delivery[:5]), false},
	} {
		d, _ := New(wsframe.Negotiated{})
		connect := wsframe.Message{Op: wsframe.OpText, Payload: []byte(`[{"id":"1","channel":"/meta/connect","clientId":"a"}]`)}
		d.FromClient(wsframe.Masked(connect), time.Now(), false)
		d.FromComet(delivery)
		d.FromComet(c.bytes)
		if got := d.SawOnlyReplies(); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
