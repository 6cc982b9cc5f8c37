package comet

import (
	"fmt"

	"github.com/halleycomet/halley/bayeux"
)

// DirectMessage is a message for sessions that the program chooses. They share one encoding, unless extensions change
// it for each, so it costs as little as a broadcast. It is not safe for concurrent use.
type DirectMessage struct {
	message *Message
	last    *outgoing      // what the last session got
	lastRaw bayeux.RawJSON // what that was made from
}

// NewDirectMessage checks and encodes a message. The data is the same as for [Channel.Publish].
func NewDirectMessage(channel string, data any) (*DirectMessage, error) {
	in, err := newMessage(channel, data)
	if err != nil {
		return nil, fmt.Errorf("comet: deliver: %w", err)
	}
	if !bayeux.ValidChannel(channel) || bayeux.IsWild(in.Channel) {
		return nil, fmt.Errorf("comet: deliver to %q: %w", channel, bayeux.ErrChannel)
	}
	return &DirectMessage{message: &Message{Message: in}}, nil
}

// DeliverTo queues the message for a session, as [Session.Deliver] does. The error wraps [bayeux.ErrChannel] if the
// session's library cannot take the channel.
func (d *DirectMessage) DeliverTo(h *Session) error {
	s, m := (*session)(h), d.message
	if !h.State().live() {
		return fmt.Errorf("comet: deliver: %w", ErrEnded)
	}
	if !h.srv.extensions.empty() || s.rewrites() {
		m = &Message{Message: new(*m.Message)}
		if !h.srv.outgoingMessage(&h.srv.extensions, h, m) || !h.srv.outgoingMessage(s.extensions(), h, m) {
			return fmt.Errorf("comet: deliver: %w", ErrDeleted)
		}
	}
	lazy := flags{lazy: m.Lazy}.wait(h.srv.cfg.MaxLazyTimeout)
	if d.last == nil || d.lastRaw != m.Raw || d.last.lazy != lazy {
		d.last, d.lastRaw = newOutgoing(m.Channel, []byte(m.Raw), lazy), m.Raw
	}
	why, ok := s.enqueue(d.last)
	if ok {
		h.srv.stats.deliveries.Inc()
		return nil
	}
	cut := h.srv.overflow(s, why, d.last)
	switch {
	case cut:
		return fmt.Errorf("comet: deliver: %w", ErrEnded)
	case why == DropUnreadable:
		return fmt.Errorf("comet: deliver to %q: %w for this client", m.Channel, bayeux.ErrChannel)
	case why == DropTooLarge:
		return fmt.Errorf("comet: deliver: %w: %w", ErrFull, ErrTooLarge)
	}
	return fmt.Errorf("comet: deliver: %w", ErrFull)
}
