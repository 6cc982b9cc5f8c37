package comet

import (
	"fmt"
	"slices"
	"sync"

	"github.com/halleycomet/halley/bayeux"
)

// LocalSession is a client within the server's own program, like CometD's LocalSession. It has a
// session like any other, which policy, authorizers, listeners and extensions see, but no
// connection. It never expires, does not count as load, and is not found by [Server.Session].
//
// Its methods may be called from any goroutine, and from callbacks. Errors from the server are of
// type [bayeux.Error].
type LocalSession struct {
	srv *Server

	mu sync.Mutex
	// guarded by mu
	session    *session // nil before the handshake
	callbacks  map[string][]func(*bayeux.Message)
	delivering bool // a goroutine is running drain
}

// NewLocalSession returns a local client that has no session yet; see [LocalSession.Handshake].
func (s *Server) NewLocalSession() *LocalSession { return &LocalSession{srv: s} }

// Handshake creates the session. The handshake message carries ext, which may be empty. Once a
// session has ended, Handshake can create another one.
func (l *LocalSession) Handshake(ext bayeux.RawJSON) error {
	if h := l.Session(); h != nil && h.State().isLive() {
		return fmt.Errorf("comet: local session: %w", bayeux.ErrorHandshakeFailed)
	}
	m := &bayeux.Message{Raw: "{}"}
	m.Set("channel", bayeux.String(bayeux.MetaHandshake))
	m.Set("ext", ext)
	_, err := l.send(m)
	return err
}

// Session returns the session, or nil before the handshake.
func (l *LocalSession) Session() *Session {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.session.asPublic()
}

// Subscribe subscribes to a channel or pattern and calls f with each of its messages. All callbacks of a local session
// run one after the other, in a goroutine that exists while messages are queued. If they are so slow that the queue is
// full, Config.FullQueue applies: by default, the session ends. Messages are shared and must not be changed.
func (l *LocalSession) Subscribe(channel string, f func(*bayeux.Message)) error {
	name := bayeux.CleanChannel(channel)
	l.mu.Lock()
	if l.callbacks == nil {
		l.callbacks = make(map[string][]func(*bayeux.Message))
	}
	before := l.callbacks[name]
	l.callbacks[name] = append(slices.Clip(before), f)
	l.mu.Unlock()
	_, err := l.sendMeta(bayeux.MetaSubscribe, "subscription", bayeux.String(channel))
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.callbacks[name] = before
	}
	return err
}

// Unsubscribe removes all subscriptions to a channel or pattern.
func (l *LocalSession) Unsubscribe(channel string) error {
	l.mu.Lock()
	delete(l.callbacks, bayeux.CleanChannel(channel))
	l.mu.Unlock()
	_, err := l.sendMeta(bayeux.MetaUnsubscribe, "subscription", bayeux.String(channel))
	return err
}

// Publish publishes like a remote client: the policy, authorizers and listeners apply. The data is
// the same as for [Channel.Publish].
func (l *LocalSession) Publish(channel string, data any) error {
	m, err := newMessage(channel, data)
	if err != nil {
		return fmt.Errorf("comet: local session: publish to %s: %w", channel, err)
	}
	_, err = l.send(m)
	return err
}

// Disconnect ends the session.
func (l *LocalSession) Disconnect() error {
	_, err := l.sendMeta(bayeux.MetaDisconnect, "", "")
	return err
}

func (l *LocalSession) sendMeta(channel, field string, value bayeux.RawJSON) (bayeux.Reply, error) {
	m := &bayeux.Message{Raw: "{}"}
	m.Set("channel", bayeux.String(channel))
	if field != "" {
		m.Set(field, value)
	}
	return l.send(m)
}

// send handles m as if a remote client had sent it.
func (l *LocalSession) send(m *bayeux.Message) (bayeux.Reply, error) {
	x := &exchange{srv: l.srv, local: l, singleMessage: true}
	l.mu.Lock()
	if m.Channel != bayeux.MetaHandshake {
		x.session = l.session
	}
	l.mu.Unlock()
	if x.session != nil {
		m.Set("clientId", bayeux.String(x.session.id))
	}
	x.handleMessages([]bayeux.Message{*m})
	for _, f := range x.afterReply {
		f()
	}
	if len(x.replies) == 0 {
		return bayeux.Reply{}, fmt.Errorf("comet: local session: %s: %w", m.Channel, ErrDeleted)
	}
	reply := x.replies[0]
	if !reply.Successful {
		return reply, fmt.Errorf("comet: local session: %s: %w", m.Channel, reply.Error)
	}
	return reply, nil
}

// setSession makes s the session, before anybody else sees it.
func (l *LocalSession) setSession(s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.session, l.callbacks = s, nil
}

// wakeDelivery is called, under the lock of the session, when something has come.
func (l *LocalSession) wakeDelivery() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.delivering {
		l.delivering = l.srv.callbacks.Go(l.deliverQueued)
	}
}

func (l *LocalSession) deliverQueued() {
	for {
		session := (*session)(l.Session())
		all := session.takeMessages()
		if len(all) == 0 {
			l.mu.Lock()
			l.delivering = false
			l.mu.Unlock()
			session.wakeDelivery() // in case a message arrived since takeMessages
			return
		}
		for _, o := range all {
			l.runCallbacks(o)
		}
	}
}

// runCallbacks calls the callbacks of the channels that match.
func (l *LocalSession) runCallbacks(o *outgoing) {
	messages, err := bayeux.Parse(o.json)
	if err != nil || !bayeux.ValidChannel(messages[0].Channel) {
		return
	}
	for _, name := range bayeux.Covering(bayeux.CleanChannel(messages[0].Channel)) {
		l.mu.Lock()
		callbacks := l.callbacks[name]
		l.mu.Unlock()
		for _, f := range callbacks {
			l.srv.callSafely("a callback of a local session", func() { f(&messages[0]) })
		}
	}
}
