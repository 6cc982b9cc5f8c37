package comet

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/sessionnote"
	"github.com/halleycomet/halley/internal/web/clientip"
)

// Session is a client of the server, remote or local ([LocalSession]). A session keeps the same *Session for its whole
// life, so the pointer can be compared and used as a map key. The methods may be called from any goroutine, and from
// callbacks. They may also be called after the session has ended, but then no longer affect its client.
type Session session

func (s *session) asPublic() *Session { return (*Session)(s) }

// Session returns the live session with this clientId, or nil. It does not find other comets.
func (s *Server) Session(id string) *Session {
	if found := s.sessions.find(id); found != nil && found.isClient() {
		return found.asPublic()
	}
	return nil
}

// AllSessions returns the live sessions of clients, in no particular order.
func (s *Server) AllSessions() []*Session {
	var all []*Session
	for _, one := range s.sessions.all() {
		if one.isClient() {
			all = append(all, one.asPublic())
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
	(*session)(h).changeOverrides(func(t *overrides) { t.timeout = d })
}

// SetInterval overrides [Config.Interval] for this session, in the same way as [Session.SetTimeout].
func (h *Session) SetInterval(d time.Duration) {
	(*session)(h).changeOverrides(func(t *overrides) { t.interval = d })
}

// SetMaxInterval overrides [Config.MaxInterval] for this session, in the same way as [Session.SetTimeout], except that
// 0 restores the default, too.
func (h *Session) SetMaxInterval(d time.Duration) {
	(*session)(h).changeOverrides(func(t *overrides) { t.maxInterval = d })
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

func (h *Session) deliverMessage(m *Message) error { return (&DirectMessage{message: m}).DeliverTo(h) }

// Disconnect ends the session for good. Its client gets a /meta/disconnect without an id, and its
// connect is answered with advice none, so that it does not return (CometD's
// ServerSession.disconnect).
func (h *Session) Disconnect() {
	if h.peer {
		(*session)(h).end(sessionnote.LinkReplaced)
	} else {
		(*session)(h).end(sessionnote.DisconnectedByProgram)
	}
}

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
	x := (*session)(h).ensureExtras()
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
//
// The session can still move to another comet if the extension has no Outgoing function, and is added again there. For that,
// add it in [SessionListener].Added, or in both CanHandshake and RestoreLogin of a [MovePolicy].
func (h *Session) AddExtension(e Extension) (remove func()) {
	return (*session)(h).ensureExtras().extensions.add(e)
}

// OnRemoved registers f to be called when the session ends. If it has already ended, f is called at once.
func (h *Session) OnRemoved(f func(*Session, Cause)) {
	x := (*session)(h).ensureExtras()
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

// ClientAddr returns the client's own IP address at the time of its handshake. Behind [Config.TrustedProxies] it is the
// last address in X-Forwarded-For that is not theirs, or else the first one there. Whoever connects from those networks
// can claim any address. It is the zero value for a local session. For a message, ask [Message.From].
func (h *Session) ClientAddr() netip.Addr {
	if f, ok := h.remote.(*forwardedAddr); ok {
		return f.client
	}
	return ipOf(h.remote)
}

// forwardedAddr is the address of a proxy, with that of the client for which it speaks. Sessions without a proxy do
// not pay for the second one.
type forwardedAddr struct {
	net.Addr
	client netip.Addr
}

// forwardedOf returns nil unless a trusted proxy has named another client.
func (s *Server) forwardedOf(ctx *fasthttp.RequestCtx) *forwardedAddr {
	chain := ctx.Request.Header.PeekAll(fasthttp.HeaderXForwardedFor)
	if len(chain) == 0 {
		return nil
	}
	peer := ipOf(ctx.RemoteAddr())
	if client := s.proxies.ClientAddr(peer, chain); client != peer {
		return &forwardedAddr{ctx.RemoteAddr(), client}
	}
	return nil
}

// ipOf returns the zero value for an address without an IP address.
func ipOf(addr net.Addr) netip.Addr {
	if addr == nil {
		return netip.Addr{}
	}
	parsed, _ := netip.ParseAddrPort(addr.String())
	return clientip.Normalize(parsed.Addr())
}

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
	if !h.State().isLive() {
		return fmt.Errorf("comet: deliver: %w", ErrEnded)
	}
	if !h.srv.extensions.isEmpty() || s.hasOutgoingExtension() {
		m = &Message{Message: new(*m.Message)}
		if !h.srv.runOutgoingExtensions(&h.srv.extensions, h, m) || !h.srv.runOutgoingExtensions(s.extensions(), h, m) {
			return fmt.Errorf("comet: deliver: %w", ErrDeleted)
		}
	}
	lazy := channelFlags{lazy: m.Lazy}.lazyDelay(h.srv.cfg.MaxLazyTimeout)
	if d.last == nil || d.lastRaw != m.Raw || d.last.lazy != lazy {
		d.last, d.lastRaw = newOutgoing(m.Channel, []byte(m.Raw), lazy), m.Raw
	}
	why, ok := s.enqueue(d.last)
	if ok {
		h.srv.stats.deliveries.Inc()
		h.srv.shedLargestQueues()
		return nil
	}
	cut := h.srv.handleOverflow(s, why, d.last)
	switch {
	case cut:
		return fmt.Errorf("comet: deliver: %w", ErrEnded)
	case why == dropUnreadable:
		return fmt.Errorf("comet: deliver to %q: %w for this client", m.Channel, bayeux.ErrChannel)
	case why == dropTooLarge:
		return fmt.Errorf("comet: deliver: %w: %w", ErrFull, ErrTooLarge)
	}
	return fmt.Errorf("comet: deliver: %w", ErrFull)
}
