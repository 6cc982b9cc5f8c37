package wssession

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// countField is the key under which Halley's client says how many messages it has received.
var countField = []byte(`"` + bayeux.ExtReceived + `"`)

// Acknowledges reports whether the client's last /meta/connect said what it has received. Its server then repeats
// the messages that get lost on the way.
func (d *Dialogue) Acknowledges() bool { return d.acks || d.counts }

// HasClientLeft reports whether the client has sent a close frame or a /meta/disconnect.
func (d *Dialogue) HasClientLeft() bool { return d.clientLeft }

// ConnectFinder finds the connects on a WebSocket that has no [Dialogue].
type ConnectFinder struct {
	dialogue Dialogue
}

// NewConnectFinder returns a finder for a WebSocket with any options. It skips the messages that it cannot inflate.
func NewConnectFinder() *ConnectFinder {
	d, _ := New(wsframe.Negotiated{Deflate: true, ServerContext: true}) // With these options, no replies are awaited.
	return &ConnectFinder{dialogue: d}
}

// Feed takes the client's next bytes, and returns the session of the last connect among them, if there is one.
// The finder gives up for good on a client whose bytes cost too much work.
func (f *ConnectFinder) Feed(p []byte) (clientID string, acknowledges bool, work int) {
	const maxWork = 4 * eventloop.Turn
	d := &f.dialogue
	for len(p) > 0 && !d.broken {
		sent := d.FromClient(p, time.Time{}, false)
		p = p[sent.Read:]
		work += sent.Work
		d.broken = d.broken || work > maxWork
	}
	clientID, _ = d.TakeConnectedSession()
	return clientID, d.Acknowledges(), work
}

// FeedReplies takes the comet's next bytes, and returns the error of a connect that they refuse, if there is one.
func (f *ConnectFinder) FeedReplies(p []byte) (connectError string, work int) {
	result := f.dialogue.FromComet(p)
	return result.ConnectError, result.Work
}

// SawOnlyReplies is [Dialogue.SawOnlyReplies] for the last call of FeedReplies.
func (f *ConnectFinder) SawOnlyReplies() bool { return f.dialogue.SawOnlyReplies() }
