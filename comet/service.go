package comet

import (
	"fmt"
	"slices"
	"strings"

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
	return s.addTemplateListener("service", channel, func(m *Message) bayeux.Error {
		answer, err := f(m)
		if err != nil {
			s.log.Warn("a service failed", zap.String("channel", m.Channel), zap.Error(err))
			return bayeux.ErrorInternal
		}
		if answer == nil || m.From == nil {
			return ""
		}
		if err := m.From.Deliver(bayeux.CleanChannel(m.Channel), answer); err != nil {
			s.log.Warn("the reply of a service was not delivered", zap.String("channel", m.Channel), zap.Error(err))
		}
		return ""
	})
}

// addTemplateListener registers f for what matches a template.
func (s *Server) addTemplateListener(what, channel string, f listenerFunc) (remove func(), err error) {
	t, err := parseTemplate(channel)
	if err != nil {
		return nil, fmt.Errorf("comet: %s: %w", what, err)
	}
	return s.registerListener(listener{t, func(m *Message) bayeux.Error {
		params, ok := t.match(bayeux.CleanChannel(m.Channel))
		if !ok {
			return ""
		}
		return f(m.withParams(params))
	}}), nil
}

// listenerFunc is the common form of all callbacks for published messages. An empty error lets the message
// through.
type listenerFunc func(m *Message) bayeux.Error

// listener is a callback with the channels that it handles.
type listener struct {
	channels template
	notify   listenerFunc // is called for all that match channels.pattern
}

// addListener registers f for a channel or pattern, and returns a function that removes it.
func (s *Server) addListener(pattern string, f listenerFunc) (remove func()) {
	return s.registerListener(listener{template{pattern: pattern}, f})
}

func (s *Server) registerListener(l listener) (remove func()) {
	pattern, e := l.channels.pattern, &callbackEntry[listener]{l}
	s.registered.update(pattern, func(r *registration) { r.listeners = append(slices.Clip(r.listeners), e) })
	return func() {
		s.registered.update(pattern, func(r *registration) { r.listeners = withoutEntry(r.listeners, e) })
	}
}

// hasListeners tells whether anybody listens to a channel.
func (s *Server) hasListeners(channel string) bool {
	if s.registered.listeners.Load() == 0 {
		return false
	}
	return slices.ContainsFunc(bayeux.Covering(channel), func(pattern string) bool {
		return len(s.registered.forName(pattern).listeners) > 0
	})
}

// isHandled reports whether a listener, a service or a call gets the messages on a channel. Unlike hasListeners, it does
// not count a template of which only the pattern matches.
func (s *Server) isHandled(channel string) bool {
	for _, pattern := range bayeux.Covering(channel) {
		for _, l := range s.registered.forName(pattern).listeners {
			if _, ok := l.call.channels.match(channel); ok {
				return true
			}
		}
	}
	return false
}

// template is a channel name in which each segment of the form {name} matches any one segment. Plain
// names and patterns are valid templates too.
type template struct {
	segments []string
	params   bool
	pattern  string // matches all channels that the template does, and perhaps more
}

func parseTemplate(text string) (template, error) {
	fail := func(why string) (template, error) {
		return template{}, fmt.Errorf("%q: %w: %s", text, bayeux.ErrChannel, why)
	}
	if !bayeux.ValidChannel(text) || bayeux.KindOf(text) == bayeux.Meta {
		return fail("not a channel name")
	}
	name := bayeux.CleanChannel(text)
	t := template{segments: strings.Split(name[1:], "/"), pattern: name}
	seen := make(map[string]bool)
	for i, segment := range t.segments {
		param, ok := parameterName(segment)
		switch {
		case !ok && strings.ContainsAny(segment, "{}"):
			return fail("a parameter must be a whole segment")
		case !ok:
			continue
		case bayeux.IsWild(name):
			return fail("parameters cannot be combined with a wildcard")
		case seen[param]:
			return fail("parameter {" + param + "} appears twice")
		}
		seen[param] = true
		if t.params {
			continue
		}
		// From the first parameter on the pattern is wild.
		t.params, t.pattern = true, "/"+strings.Join(append(t.segments[:i:i], "**"), "/")
		if i == len(t.segments)-1 {
			t.pattern = t.pattern[:len(t.pattern)-1]
		}
	}
	return t, nil
}

// parameterName is the name in {name}.
func parameterName(segment string) (string, bool) {
	name, ok := strings.CutPrefix(segment, "{")
	name, closed := strings.CutSuffix(name, "}")
	return name, ok && closed && name != "" && !strings.ContainsAny(name, "{}")
}

// match matches a channel against the template and returns its parameters. The channel must already
// match t.pattern.
func (t *template) match(channel string) (params map[string]string, ok bool) {
	if !t.params {
		return nil, true
	}
	segments := strings.Split(channel[1:], "/")
	if len(segments) != len(t.segments) {
		return nil, false
	}
	params = make(map[string]string)
	for i, segment := range t.segments {
		if name, ok := parameterName(segment); ok {
			params[name] = segments[i]
		} else if segment != segments[i] {
			return nil, false
		}
	}
	return params, true
}
