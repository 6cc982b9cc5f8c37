package crowd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// RequestError is the failure of a handshake, subscribe or first connect.
type RequestError struct {
	Channel string
	Err     error
}

func (e *RequestError) Error() string { return e.Channel + ": " + e.Err.Error() }
func (e *RequestError) Unwrap() error { return e.Err }

// RefusedError is an unsuccessful reply.
type RefusedError struct {
	Reason    string
	Reconnect bayeux.Reconnect // the advice of this reply, if it had one
}

func (e *RefusedError) Error() string { return fmt.Sprintf("refused: %.200q", e.Reason) }

// IsRefusedSubscribe reports whether err is a server's refusal of a subscribe.
func IsRefusedSubscribe(err error) bool {
	_, isRefusal := errors.AsType[*RefusedError](err)
	request, ok := errors.AsType[*RequestError](err)
	return isRefusal && ok && request.Channel == bayeux.MetaSubscribe
}

// ChannelAdvice is the likely fix if a server refuses all subscribes or publishes.
const ChannelAdvice = "choose a --channel on which these clients may subscribe and publish"

// FieldsAdvice is a possible fix if a server refuses all handshakes or subscribes.
const FieldsAdvice = "credentials in Bayeux messages need the right --fields"

// Other answers with which a session cannot go on.
var (
	ErrDisconnected = errors.New("the server has disconnected the session")
	ErrNoReply      = errors.New("the response contains no reply")
)

// frame is the result of [Link.Receive].
type frame struct {
	text *[]byte
	err  error
}

func (s *Session) receiveFrame() (f frame) {
	if s.pending == nil {
		f.text, f.err = s.Link.Receive()
		return f
	}
	f, s.pending = <-s.pending, nil
	return f
}

// Handle takes the result of [Link.Receive] after SendHeldConnect, and reports whether the connect has succeeded. There is an
// error besides if a later reply in the same frame ends the session.
func (s *Session) Handle(text *[]byte, err error) (connected bool, _ error) {
	reply, err := s.findReply(frame{text, err}, bayeux.MetaConnect)
	if reply != nil {
		s.held.Store(false)
	}
	return reply != nil, err
}

// findReply dispatches a frame and returns its successful reply on a channel. If both results are nil, the caller must
// read on.
func (s *Session) findReply(f frame, channel string) (reply *bayeux.Message, _ error) {
	replies, err := s.dispatchFrame(f)
	if err != nil {
		return nil, err
	}
	for i := range replies {
		m := &replies[i]
		reconnect := bayeux.Reconnect(m.Advice.Field("reconnect").Text())
		switch {
		case m.Channel == bayeux.MetaDisconnect:
			return reply, ErrDisconnected
		case m.Channel == channel && m.Successful:
			reply = m
			s.ext.handleReply(m)
		case m.Channel == channel || (reconnect == bayeux.ReconnectHandshake && bayeux.KindOf(m.Channel) == bayeux.Meta):
			return reply, &RefusedError{s.fields.Hide(m.Error), reconnect}
		}
	}
	if reply == nil && !s.Link.Duplex() {
		return nil, ErrNoReply
	}
	return reply, nil
}

// dispatchFrame gives a frame to the client, applies its advice, and returns its replies. All that a session receives
// passes here.
func (s *Session) dispatchFrame(f frame) ([]bayeux.Message, error) {
	if f.err != nil {
		return nil, f.err
	}
	defer ReleaseBuffer(f.text)
	if s.imitation == ConnectByCount {
		s.received += CountPushed(*f.text)
	}
	if r := s.ext.resumer; r != nil {
		if err := r.dropDuplicates(f.text); err != nil {
			return nil, err
		}
	}
	s.client.Received(*f.text)
	// Every reply has this field and no other message does, so mere deliveries need no parsing.
	if !bytes.Contains(*f.text, []byte(`"successful"`)) {
		return nil, nil
	}
	replies, err := parseReplies(*f.text)
	for i := range replies {
		m := &replies[i]
		s.Advice.update(m.Advice, s.keepAdvice)
		if bayeux.KindOf(m.Channel) != bayeux.Meta {
			s.client.Replied(m)
		}
	}
	return replies, err
}

func parseReplies(text []byte) ([]bayeux.Message, error) {
	all, err := bayeux.Parse(text)
	return slices.DeleteFunc(all, func(m bayeux.Message) bool { return !m.HasSuccessful }), err
}

// Pause waits before another try. Meanwhile a WebSocket may deliver frames or close. A close is harmless while no answer
// is pending: Dial opens a new socket after the pause.
func (s *Session) Pause(ctx context.Context, d time.Duration) error {
	over := time.Now().Add(d)
	for d > 0 && s.Link != nil && s.Link.Duplex() {
		if s.pending == nil {
			s.setDeadline(time.Time{})
			l, pending := s.Link, make(chan frame, 1)
			s.pending = pending
			go func() {
				text, err := l.Receive()
				pending <- frame{text, err}
			}()
		}
		select {
		case f := <-s.pending:
			s.pending = nil
			if _, err := s.dispatchFrame(f); err != nil {
				s.HangUp()
			}
		case <-time.After(time.Until(over)):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return Sleep(ctx, time.Until(over))
}

// Interrupt makes this and every later wait for the server fail. Any goroutine may call it.
func (s *Session) Interrupt() {
	s.mu.Lock()
	s.interrupted = true
	s.mu.Unlock()
	s.setDeadline(time.Time{})
}

// setReplyDeadline bounds the wait for the next answer, which the server may hold for some time.
func (s *Session) setReplyDeadline(held time.Duration) {
	s.setDeadline(time.Now().Add(s.client.ReplyTimeout(held)))
}

func (s *Session) setDeadline(t time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.interrupted {
		t = time.Unix(1, 0)
	}
	if s.Link != nil {
		s.Link.SetDeadline(t)
	}
}
