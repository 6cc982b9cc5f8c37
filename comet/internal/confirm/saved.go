package confirm

import "time"

// Saved is the form in which a [Tracker] travels to another comet. A tracker that is lost must not travel.
type Saved struct {
	// IsInterrupted says that the session has left a WebSocket with a message unconfirmed.
	IsInterrupted bool `json:"isInterrupted,omitempty"`
	// LastPoll is set for a polling client.
	LastPoll *SavedPoll `json:"lastPoll,omitempty"`
}

// SavedPoll lets the new comet see from the client's next connect that the old comet's last response was lost.
type SavedPoll struct {
	ID            int64
	LetsPollsWait bool
	SinceLosables *time.Duration // nil if that response had no message to lose
}

// Save is called when the session has no WebSocket.
func (t *Tracker) Save() (saved Saved) {
	if t == nil {
		return saved
	}
	saved.IsInterrupted = t.state == interrupted
	if p := t.poll; p != (poll{}) {
		saved.LastPoll = &SavedPoll{ID: p.id, LetsPollsWait: p.letsWait}
		if !p.respondedAt.IsZero() {
			saved.LastPoll.SinceLosables = new(time.Since(p.respondedAt))
		}
	}
	return saved
}

// Restore continues from what another comet has saved.
func (t *Tracker) Restore(saved Saved) {
	if t == nil {
		return
	}
	t.hasPushed = true
	if p := saved.LastPoll; p != nil {
		t.poll = poll{id: p.ID, letsWait: p.LetsPollsWait}
		if p.SinceLosables != nil {
			t.state, t.poll.respondedAt = asked, time.Now().Add(-*p.SinceLosables)
		}
	}
	if saved.IsInterrupted {
		t.state = interrupted
	}
}
