package confirm

import "time"

const (
	// stopWindow is how long a client may take to run into a balancer's stop, or to return from it.
	stopWindow = 15 * time.Second
	// lastPollsTime is how long after its goodbye a balancer still relays the responses to polls.
	lastPollsTime = 2 * time.Second

	// An early reply and its connect cost more than a delivery, so a busy session's early replies are spaced. After minSpacing,
	// the reply leaves with the next message. After maxSpacing, it leaves by itself.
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

// IsReplyDue reports whether such a reply is to be sent now.
func (t *Tracker) IsReplyDue() bool { return t.NeedsReply() && time.Since(t.askedAt) >= minSpacing }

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
