package confirm

import "time"

// state says what is known about the messages that a client was sent.
type state uint8

const (
	// confirmed means that the client has all of them.
	confirmed state = iota
	// unasked means that no connect reply has followed the last one.
	unasked
	// asked means that a connect reply has followed them all, so the next connect confirms them.
	asked
	// interrupted means that some were unconfirmed at a failure which may have been planned. That is settled when the client returns.
	interrupted
	// lost means that some were unconfirmed at a failure. It is final.
	lost
)

// event is what happens to a session's messages, or to their connection.
type event uint8

const (
	eventSent        event = iota // a message has left
	eventReplied                  // a connect reply has left behind all messages
	eventConnected                // the connect after that reply has come
	eventVouched                  // the connection has ended, and somebody else answers for its messages
	eventInterrupted              // the connection has failed, perhaps in a planned restart
	eventFailed                   // the connection has failed otherwise, or nothing excuses the interruption
	eventExcused                  // a balancer's stop explains the interruption
	eventKept                     // the client's own connection has outlasted the interruption
)

// after returns the state that follows an event. It has all changes of state.
func (s state) after(e event) state {
	isOpen := s == unasked || s == asked
	switch {
	case e == eventSent && (s == confirmed || s == asked), e == eventKept && s == interrupted:
		return unasked
	case e == eventReplied && s == unasked:
		return asked
	case e == eventConnected && s == asked, e == eventVouched && isOpen, e == eventExcused && s == interrupted:
		return confirmed
	case e == eventInterrupted && isOpen:
		return interrupted
	case e == eventFailed && s != confirmed:
		return lost
	}
	return s
}

const (
	// stopWindow is how long a client may take to run into a balancer's stop, or to return from it.
	stopWindow = 15 * time.Second
	// lastPollsTime is how long after its goodbye a balancer still relays the responses to polls.
	lastPollsTime = 2 * time.Second

	// An early reply and its connect cost more than a delivery, so beyond the Budget, a session's early replies are spaced.
	// After minSpacing, the reply leaves with the next message. After maxSpacing, it leaves by itself.
	minSpacing = 200 * time.Millisecond
	maxSpacing = 250 * time.Millisecond
)

// Gossip is implemented by a cloud that hears the goodbyes of balancers.
type Gossip interface {
	// LastBalancerStop returns when a balancer last began an orderly stop, or the zero time. It must not block.
	LastBalancerStop() time.Time
}

// Tracker follows the messages of one session. It is nil for a session that cannot lose any, and its methods then do nothing.
type Tracker struct {
	state     state
	client    Client
	hasPushed bool
	askedAt   time.Time // when a reply last followed messages on a WebSocket
	poll      poll
}

// New returns the tracker of a new session.
func New(client Client) *Tracker { return &Tracker{client: client} }

func (t *Tracker) apply(e event) {
	if t != nil {
		t.state = t.state.after(e)
	}
}

// NeedsReply reports whether a message on a WebSocket waits for a connect reply to follow it.
func (t *Tracker) NeedsReply() bool { return t != nil && t.state == unasked }

// TakeReply reports whether such a reply is to be sent now. A reply that comes before its spacing is taken from the budget.
func (t *Tracker) TakeReply(budget *Budget) bool {
	return t.NeedsReply() && (time.Since(t.askedAt) >= minSpacing || budget.Take())
}

// ReplyDelay returns how long a reply that is needed, but not yet due, may wait for a further message.
func (t *Tracker) ReplyDelay() time.Duration { return maxSpacing - time.Since(t.askedAt) }

// IsInDoubt reports whether a message is unconfirmed.
func (t *Tracker) IsInDoubt() bool { return t != nil && t.state != confirmed }

// IsLost reports whether the session must end at its next connect.
func (t *Tracker) IsLost() bool { return t != nil && t.state == lost }

// HasPushed reports whether a WebSocket may ever have been given a message.
func (t *Tracker) HasPushed() bool { return t != nil && t.hasPushed }

// Pushed is called when the session's WebSocket is given a message that its client would not ask for again.
func (t *Tracker) Pushed() {
	if t != nil {
		t.hasPushed = true
		t.apply(eventSent)
	}
}

// Replied is called when the session's WebSocket is given a connect reply behind all its messages.
func (t *Tracker) Replied() {
	if t.NeedsReply() {
		t.askedAt = time.Now()
		t.apply(eventReplied)
	}
}

// Responded is called when the response to a poll has such a message.
func (t *Tracker) Responded() {
	if t != nil {
		t.poll.respondedAt = time.Now()
		t.apply(eventSent)
		t.apply(eventReplied)
	}
}

// Ending is the way in which a WebSocket has ended.
type Ending uint8

const (
	// Broken is any end other than the following.
	Broken Ending = iota
	// Interrupted is an end that a balancer's stop or a move may have caused.
	Interrupted
	// Vouched is an end after which somebody else answers for the messages.
	Vouched
)

// Detached is called when the session leaves its WebSocket.
func (t *Tracker) Detached(how Ending) {
	t.apply([...]event{Broken: eventFailed, Interrupted: eventInterrupted, Vouched: eventVouched}[how])
}

// Attached is called when the session gets a WebSocket. isKept says that a balancer has kept the client's connection through
// a move. stop is the result of [Gossip.LastBalancerStop].
func (t *Tracker) Attached(isKept bool, stop time.Time) {
	switch {
	case t == nil || t.state != interrupted:
	case isKept:
		t.apply(eventKept)
	case time.Since(stop) < stopWindow:
		t.apply(eventExcused)
	default:
		t.apply(eventFailed)
	}
}

// Connected is called for each connect, and reports whether the session may go on. stop is as for Attached.
func (t *Tracker) Connected(c Connect, stop time.Time) bool {
	if t == nil {
		return true
	}
	t.Attached(false, stop)
	if !c.IsResent {
		t.apply(t.poll.verdict(t.client, c, stop))
		t.poll = t.poll.after(t.client, c)
	}
	return t.state != lost
}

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
