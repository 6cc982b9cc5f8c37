package comet

import (
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

// Service answers messages on a channel, like CometD's AbstractService. A non-nil answer is delivered
// to the sender of m, on the same channel, without an id, and before the reply to m. The answer may be
// any value that [Channel.Publish] accepts as data.
//
// A Service is called like a [Listener], and must be quick, since later messages of the same client
// wait for it. Use a [Call] for anything that takes time. If a Service returns an error or panics, the
// error is logged and the reply is 500::internal_error. To give the client details of a failure, return
// them as the answer.
type Service func(m *Message) (answer any, err error)

// HandleService registers f for the messages on a channel, on all channels that match a pattern, or on all that match a
// template. In the template "/service/rooms/{room}/members", {room} stands for one segment, which is m.Param("room").
// Several services may answer the same message. If the channel is invalid, the error wraps [bayeux.ErrChannel].
//
// The channel need not be a service channel. On broadcast channels, f sees messages before their
// subscribers do.
func (s *Server) HandleService(channel string, f Service) (remove func(), err error) {
	return s.handle("service", channel, func(m *Message) bayeux.Error {
		answer, err := f(m)
		if err != nil {
			s.log.Warn("a service failed", zap.String("channel", m.Channel), zap.Error(err))
			return bayeux.ErrorInternal
		}
		if answer == nil || m.From == nil {
			return ""
		}
		if err := m.From.Deliver(bayeux.CleanChannel(m.Channel), answer); err != nil {
			s.log.Warn("the answer of a service was not delivered", zap.String("channel", m.Channel), zap.Error(err))
		}
		return ""
	})
}

// handle registers f for what matches a template.
func (s *Server) handle(what, channel string, f listener) (remove func(), err error) {
	t, err := parseTemplate(channel)
	if err != nil {
		return nil, fmt.Errorf("comet: %s: %w", what, err)
	}
	return s.listen(t.pattern, func(m *Message) bayeux.Error {
		params, ok := t.match(bayeux.CleanChannel(m.Channel))
		if !ok {
			return ""
		}
		return f(m.withParams(params))
	}), nil
}

// listener is the common form of all callbacks for published messages. An empty error lets the message
// through.
type listener func(m *Message) bayeux.Error

// listen registers l and returns a function that removes it.
func (s *Server) listen(pattern string, l listener) (remove func()) {
	e := &entry[listener]{l}
	s.registered.change(pattern, func(r *registration) { r.listeners = append(slices.Clip(r.listeners), e) })
	return func() {
		s.registered.change(pattern, func(r *registration) { r.listeners = without(r.listeners, e) })
	}
}

// hasListeners tells whether anybody listens to a channel.
func (s *Server) hasListeners(channel string) bool {
	if s.registered.listeners.Load() == 0 {
		return false
	}
	return slices.ContainsFunc(bayeux.Covering(channel), func(pattern string) bool {
		return len(s.registered.of(pattern).listeners) > 0
	})
}
