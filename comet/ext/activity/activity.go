// Package activity ends the sessions of inactive clients, which send nothing but /meta/connect, like CometD's
// ActivityExtension. Without it, a page that is left open keeps its session forever. When a /meta/connect arrives for
// an inactive session, the client gets a /meta/disconnect without an id, and 402::session_unknown with advice none. It
// therefore does not reconnect.
package activity

import (
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
)

// Kind says what counts as activity.
type Kind int

const (
	// Client: anything that the client sends except /meta/connect.
	Client Kind = iota
	// ClientServer: that, and any message that is delivered to the client.
	ClientServer
)

// New returns the extension, for [comet.Server.AddExtension]. A session ends with the first /meta/connect that arrives
// more than maxIdle after the last activity. Sessions that existed before the extension was added are not affected.
func New(kind Kind, maxIdle time.Duration) comet.Extension {
	return newWithClock(kind, maxIdle, time.Now)
}

func newWithClock(kind Kind, maxIdle time.Duration, now func() time.Time) comet.Extension {
	return comet.Extension{Incoming: func(m *comet.Message) bool {
		if m.Channel == bayeux.MetaHandshake && m.From != nil && !m.From.Local() {
			m.From.AddExtension(sessionExtension(kind, maxIdle, now))
		}
		return true
	}}
}

// sessionExtension is the extension of one session.
func sessionExtension(kind Kind, maxIdle time.Duration, now func() time.Time) comet.Extension {
	var last atomic.Int64
	active := func() { last.Store(now().UnixNano()) }
	active()
	e := comet.Extension{Incoming: func(m *comet.Message) bool {
		switch {
		case m.Channel != bayeux.MetaConnect:
			active()
		case m.From != nil && now().UnixNano()-last.Load() > maxIdle.Nanoseconds():
			m.From.Disconnect()
		}
		return true
	}}
	if kind == ClientServer {
		e.Outgoing = func(*comet.Session, *comet.Message) bool { active(); return true }
	}
	return e
}
