package comet

import (
	"errors"
	"net"
	"time"
)

// Session is a client of the server, remote or local ([LocalSession]). A session keeps the same *Session for its whole
// life, so the pointer can be compared and used as a map key. The methods may be called from any goroutine, and from
// callbacks. They may also be called after the session has ended, but then no longer affect its client.
type Session session

func (s *session) handle() *Session { return (*Session)(s) }

// Session returns the live session with this clientId, or nil. It does not find other comets.
func (s *Server) Session(id string) *Session {
	if found := s.sessions.find(id); found != nil && !found.peer {
		return found.handle()
	}
	return nil
}

// AllSessions returns the live sessions of clients, in no particular order.
func (s *Server) AllSessions() []*Session {
	var all []*Session
	for _, one := range s.sessions.all() {
		if !one.peer {
			all = append(all, one.handle())
		}
	}
	return all
}

// ID returns the clientId. Whoever knows it can act for the session.
func (h *Session) ID() string { return h.id }

// Local reports whether this is the session of a [LocalSession].
func (h *Session) Local() bool { return h.local != nil }

// State returns the state of the session.
func (h *Session) State() State {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.state
}

// Transport returns the transport of the latest handshake or connect: "websocket", "long-polling"
// or "callback-polling". It is empty for a local session.
func (h *Session) Transport() string {
	if h.Local() {
		return ""
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.via.String()
}

// SetTimeout overrides [Config.Timeout] for this session, starting with its next connect. A negative d restores the
// default.
func (h *Session) SetTimeout(d time.Duration) {
	(*session)(h).override(func(t *overrides) { t.timeout = d })
}

// SetInterval overrides [Config.Interval] for this session, in the same way as [Session.SetTimeout].
func (h *Session) SetInterval(d time.Duration) {
	(*session)(h).override(func(t *overrides) { t.interval = d })
}

// SetMaxInterval overrides [Config.MaxInterval] for this session, in the same way as [Session.SetTimeout], except that
// 0 restores the default, too.
func (h *Session) SetMaxInterval(d time.Duration) {
	(*session)(h).override(func(t *overrides) { t.maxInterval = d })
}

// SetMetaConnectDeliverOnly sets whether messages are delivered only with the replies to connects.
// It has no effect on sessions with the ack extension, or on local ones, which never connect.
func (h *Session) SetMetaConnectDeliverOnly(only bool) { (*session)(h).setConnectOnly(only) }

// RemoteAddr returns the address that the handshake came from. Behind a balancer or proxy, this is the
// proxy's address; see [Session.ClientAddr]. It is nil for a local session.
func (h *Session) RemoteAddr() net.Addr {
	if f, ok := h.remote.(*forwardedAddr); ok {
		return f.Addr
	}
	return h.remote
}

// Subscriptions returns the sorted channels and patterns to which the session has subscribed.
func (h *Session) Subscriptions() []string { return h.srv.channels.subscriptionsOf((*session)(h)) }

// ErrEnded is returned for a session that has ended.
var ErrEnded = errors.New("the session has ended")

// ErrFull is returned for a message that was dropped because the queue of the session is full (see
// [Config.FullQueue]), or because it is larger than the client accepts.
var ErrFull = errors.New("the queue of the session is full")

// ErrTooLarge comes together with [ErrFull] if the message is larger than the client accepts, so that waiting is no use.
var ErrTooLarge = errors.New("the message is larger than the client accepts")

// Deliver queues a message for the session, whether or not it has subscribed to the channel. The
// data is the same as for [Channel.Publish]. Extensions see the message. For many sessions, use a [DirectMessage].
func (h *Session) Deliver(channel string, data any) error {
	d, err := NewDirectMessage(channel, data)
	if err != nil {
		return err
	}
	return d.DeliverTo(h)
}

func (h *Session) deliver(m *Message) error { return (&DirectMessage{message: m}).DeliverTo(h) }

// Disconnect ends the session for good. Its client gets a /meta/disconnect without an id, and its
// connect is answered with advice none, so that it does not return (CometD's
// ServerSession.disconnect).
func (h *Session) Disconnect() { h.srv.disconnect((*session)(h)) }

// Batch calls fn. Over HTTP, everything that fn delivers to the session is sent in one answer. Over
// WebSocket, frames are sent as they come.
func (h *Session) Batch(fn func()) {
	s := (*session)(h)
	s.startBatch()
	defer s.endBatch()
	fn()
}

// Attribute returns the attribute with this name, or nil.
func (h *Session) Attribute(name string) any {
	x := h.extras.Load()
	if x == nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.attributes[name]
}

// SetAttribute stores a value with the session under a name. A nil value removes it.
func (h *Session) SetAttribute(name string, value any) {
	x := (*session)(h).extra()
	x.mu.Lock()
	defer x.mu.Unlock()
	if value == nil {
		delete(x.attributes, name)
		return
	}
	if x.attributes == nil {
		x.attributes = make(map[string]any)
	}
	x.attributes[name] = value
}

// AddExtension adds an extension for messages from and to the session. Calling remove removes it.
func (h *Session) AddExtension(e Extension) (remove func()) {
	return (*session)(h).extra().extensions.add(e)
}

// OnRemoved registers f to be called when the session ends. If it has already ended, f is called at once.
func (h *Session) OnRemoved(f func(*Session, Cause)) {
	x := (*session)(h).extra()
	x.mu.Lock()
	cause := x.cause
	if cause == "" {
		x.removed = append(x.removed, f)
	}
	x.mu.Unlock()
	if cause != "" {
		h.srv.callSafely("a session listener", func() { f(h, cause) })
	}
}
