package wssession_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/wssession"
)

const (
	connectOfAnn = `[{"id":"1","channel":"/meta/connect","clientId":"ann"}]`
	connectOfBob = `[{"id":"2","channel":"/meta/connect","clientId":"bob","ext":{"ack":1}}]`
	refusalOfAnn = `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`
)

func TestConnectFinderFindsTheLastConnect(t *testing.T) {
	for name, c := range map[string]struct {
		frames       []byte
		clientID     string
		acknowledges bool
	}{
		"publish":           {says(`[{"channel":"/a","clientId":"ann"}]`), "", false},
		"compressed":        {deflated(connectOfAnn), "ann", false},
		"two":               {slices.Concat(says(connectOfAnn), says(connectOfBob)), "bob", true},
		"after a handshake": {slices.Concat(says(`[{"channel":"/meta/handshake"}]`), says(connectOfAnn)), "ann", false},
		"after nonsense":    {slices.Concat(says("?"), says(connectOfAnn)), "ann", false},
	} {
		for cut := range c.frames {
			f := wssession.NewConnectFinder()
			f.Feed(c.frames[:cut])
			if id, acknowledges, _ := f.Feed(c.frames[cut:]); id != c.clientID || acknowledges != c.acknowledges {
				t.Fatalf("%s, cut at %d: got %q and %t, want %q and %t", name, cut, id, acknowledges, c.clientID, c.acknowledges)
			}
		}
	}
}

func TestConnectFinderFindsARefusal(t *testing.T) {
	f := wssession.NewConnectFinder()
	f.Feed(says(connectOfAnn))
	if got, _ := f.FeedReplies(hears(refusalOfAnn)); got != "402::session_unknown" {
		t.Errorf("got the error %q, want that of the reply", got)
	}
}

func TestConnectFinderReportsAndBoundsItsWork(t *testing.T) {
	const maxMessage = 64 << 10
	const limit = 5*eventloop.Turn + 2*maxMessage
	f := wssession.NewConnectFinder()
	if _, _, work := f.Feed(bytes.Repeat(deflated(strings.Repeat(" ", maxMessage)), 200)); work < maxMessage || work > limit {
		t.Errorf("the work is %d, want %d to %d", work, maxMessage, limit)
	}
	if id, _, work := f.Feed(deflated(connectOfAnn)); id != "" || work != 0 {
		t.Errorf("got %q and the work %d, want a finder that has given up", id, work)
	}
}

func FuzzConnectFinder(f *testing.F) {
	f.Add(says(connectOfAnn), hears(refusalOfAnn), uint8(7))
	f.Add(deflated(connectOfBob), hears("[]"), uint8(200))
	f.Fuzz(func(t *testing.T, sent, replies []byte, size uint8) {
		finder := wssession.NewConnectFinder()
		before := slices.Concat(sent, replies)
		for part := range slices.Chunk(sent, int(size)+1) {
			finder.Feed(part)
		}
		for part := range slices.Chunk(replies, int(size)+1) {
			finder.FeedReplies(part)
		}
		if !bytes.Equal(before, slices.Concat(sent, replies)) {
			t.Error("the finder has changed bytes that are to be forwarded")
		}
		if id, _, _ := finder.Feed(nil); id != "" {
			t.Errorf("the session %q is reported again", id)
		}
	})
}
