// Package activity ends the sessions of inactive clients, which send nothing but /meta/connect, like CometD's
// ActivityExtension. Without it, a page that is left open keeps its session forever. When a /meta/connect arrives for
// an inactive session, the client gets a /meta/disconnect without an id, and 402::session_unknown with advice none. It
// therefore does not reconnect.
package activity

import (
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/internal/idle"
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
//
// With [Client], a session that moves to another comet takes its idle time along. If the old comet has not measured that
// time, it begins at the move. With [ClientServer], sessions do not move.
func New(kind Kind, maxIdle time.Duration) comet.Extension {
	return newWithClock(kind, maxIdle, time.Now)
}

func newWithClock(kind Kind, maxIdle time.Duration, now func() time.Time) comet.Extension {
	l := limit{kind: kind, maxIdle: maxIdle, now: now}
	return comet.Extension{Incoming: func(m *comet.Message) bool {
		if m.From != nil && !m.From.Local() {
			l.handleMessage(m.From, m.Channel)
		}
		return true
	}}
}

// limit holds the settings of one extension.
type limit struct {
	kind    Kind
	maxIdle time.Duration
	now     func() time.Time
}

// handleMessage notes a client's message, and ends the session if the message is a connect that comes too late.
func (l limit) handleMessage(s *comet.Session, channel string) {
	now := l.now()
	if channel == bayeux.MetaHandshake && idle.RecordOf(s) == nil {
		idle.Begin(s, now)
	}
	record := idle.RecordOf(s)
	if record == nil {
		return // The session is older than the extension.
	}
	record.NoteMessage(now, channel == bayeux.MetaConnect)
	idleTime := record.SinceSent(now)
	if l.kind == ClientServer {
		record.WatchDeliveries.Do(func() { l.watchDeliveries(s, record) })
		idleTime = min(idleTime, record.SinceDelivery(now))
	}
	if channel == bayeux.MetaConnect && idleTime > l.maxIdle {
		s.Disconnect()
	}
}

// watchDeliveries makes messages to the client count as activity. Earlier ones are unknown, so the idle time begins now.
func (l limit) watchDeliveries(s *comet.Session, record *idle.Record) {
	record.NoteDelivery(l.now())
	s.AddExtension(comet.Extension{Outgoing: func(*comet.Session, *comet.Message) bool {
		record.NoteDelivery(l.now())
		return true
	}})
}
