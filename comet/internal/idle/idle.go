// Package idle records when a session was last active. The activity extension keeps the record up to date, and a move
// takes the idle time to the next comet. The record is an attribute of the session, so it needs no place in a public API.
package idle

import (
	"sync"
	"time"
)

// Session is the part of a comet's session that holds the record.
type Session interface {
	Attribute(name string) any
	SetAttribute(name string, value any)
}

const attribute = "halley.idle"

// Record is the activity of one session.
type Record struct {
	// WatchDeliveries guards the setup of whatever calls NoteDelivery.
	WatchDeliveries sync.Once

	mu sync.Mutex // a leaf
	// Guarded by mu.
	lastSent     time.Time // when the client last sent something other than a connect
	lastDelivery time.Time
	isMaintained bool // this comet notes the client's messages
}

// Begin gives a session a record, before the session is served. lastSent is when its client was last active.
func Begin(s Session, lastSent time.Time) { s.SetAttribute(attribute, &Record{lastSent: lastSent}) }

// RecordOf returns the record of a session, or nil if it has none.
func RecordOf(s Session) *Record {
	r, _ := s.Attribute(attribute).(*Record)
	return r
}

// NoteMessage records a message from the client. A connect does not count as activity.
func (r *Record) NoteMessage(now time.Time, isConnect bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isMaintained = true
	if !isConnect {
		r.lastSent = now
	}
}

// NoteDelivery records a message to the client.
func (r *Record) NoteDelivery(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastDelivery = now
}

// SinceSent returns how long the client has sent nothing but connects. It returns 0 if that is unknown, because r is nil
// or this comet does not note messages. A session thus never takes along idle time during which it may have been active.
func (r *Record) SinceSent(now time.Time) time.Duration {
	if r == nil {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isMaintained {
		return 0
	}
	return now.Sub(r.lastSent)
}

// SinceDelivery returns the time since the last call of NoteDelivery.
func (r *Record) SinceDelivery(now time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return now.Sub(r.lastDelivery)
}
