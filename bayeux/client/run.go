package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

// runner is the state of Run, owned by its goroutine.
type runner struct {
	c         *Client
	log       *zap.Logger
	backoff   backoff
	conn      connection         // nil when there is none
	transport Transport          // the transport of the session
	refused   map[Transport]bool // transports left for good
	opened    bool               // a WebSocket has opened before
	failures  failures           // since the last successful connect
	advice    bayeux.Advice      // the last one
	up        bool               // the last /meta/connect was answered successfully
}

func newRunner(c *Client) *runner {
	return &runner{
		c:       c,
		log:     c.log.With(zap.String("url", c.cfg.URL)),
		backoff: newBackoff(&c.cfg),
		refused: make(map[Transport]bool),
	}
}

// loop handshakes and connects until ctx ends or the server wants no more.
func (r *runner) loop(ctx context.Context) error {
	next := decision{step: stepHandshake}
	for {
		if !r.pause(ctx, next.delay) {
			return ctx.Err()
		}
		if next.step == stepHandshake {
			next = r.handshake(ctx)
		} else {
			next = r.connect(ctx)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		r.failures = r.failures.updatedBy(next)
		if next.err != nil {
			r.log.Debug("bayeux client: attempt failed", zap.String("reason", string(next.reason)),
				zap.Duration("pause", next.delay), zap.Error(next.err))
		}
		switch next.step {
		case stepStop:
			return next.err
		case stepHandshake:
			r.sessionLost(next.err)
		}
		if tell, err := r.c.cfg.OnRetry, next.err; tell != nil && err != nil {
			r.c.queueCallback(func() { tell(err) })
		}
	}
}

// pause waits between two steps, and reports whether ctx is still alive. A connection that breaks meanwhile is reported at once.
func (r *runner) pause(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	var broken <-chan struct{}
	if r.conn != nil {
		broken = r.conn.broken()
	}
	end := time.After(d)
	for {
		select {
		case <-broken:
			broken = nil
			r.connectionLost(r.conn.failure())
		case <-r.c.retryNow:
			return true
		case <-end:
			return true
		case <-ctx.Done():
			return false
		}
	}
}

// RetryNow ends the client's pause before its next attempt. If the client is not pausing, it skips its next pause.
// RetryNow never blocks.
func (c *Client) RetryNow() {
	select {
	case c.retryNow <- struct{}{}:
	default:
	}
}

// handshake tries the transports in their order, once.
func (r *runner) handshake(ctx context.Context) decision {
	usable := slices.DeleteFunc(slices.Clone(r.c.cfg.Transports), func(t Transport) bool { return r.refused[t] })
	var err error
	for i, t := range usable {
		if err = r.ensureConn(ctx, t); err == nil {
			return r.handshakeOver(ctx, usable[i:])
		}
		way := fallbackAfterDial(err, r.opened)
		if way == fallbackNone || ctx.Err() != nil {
			return r.backoff.afterHandshake(nil, err, r.failures)
		}
		r.refused[t] = way == fallbackForGood
		r.log.Info("bayeux client: transport failed", zap.String("transport", string(t)),
			zap.Bool("for_good", r.refused[t]), zap.Error(err))
	}
	if len(r.c.cfg.Transports) == countTrue(r.refused) {
		return decision{step: stepStop, reason: ReasonNoTransport, err: fmt.Errorf("%w: %w", ErrNoTransport, err)}
	}
	return r.backoff.afterHandshake(nil, err, r.failures)
}

// handshakeOver handshakes over the open connection, offering the remaining transports.
func (r *runner) handshakeOver(ctx context.Context, usable []Transport) decision {
	m := wireMessage{
		ID:         r.c.nextID(),
		Channel:    bayeux.MetaHandshake,
		Version:    bayeux.Version,
		MinVersion: bayeux.Version,
		Transports: usable,
		// CometD's JavaScript client sends this too. A comet knows by it that a connect which asks for a reply at once is a retry.
		Advice: &wireAdvice{Timeout: defaultHold.Milliseconds()},
	}
	if r.c.cfg.HandshakeExt != nil {
		m.Ext = r.c.cfg.HandshakeExt()
	}
	if r.c.cfg.Resume {
		m.Ext = r.c.askToResume(m.Ext)
	}
	reply, err := r.send(ctx, m, r.c.cfg.MaxNetworkDelay)
	next := r.backoff.afterHandshake(reply, err, r.failures)
	if next.step != stepConnect {
		return next
	}
	r.advice = adviceOf(reply)
	var common bool
	r.transport, common = chooseTransport(usable, r.conn.transport(), reply)
	if !common {
		err := fmt.Errorf("%w: the server supports %s", ErrNoTransport, reply.SupportedConnectionTypes)
		return decision{step: stepStop, reason: ReasonNoTransport, err: err}
	}
	s := r.session()
	r.log.Info("bayeux client: session started", zap.String("session", shortID(s.id)), zap.String("transport", string(r.transport)))
	select {
	case <-s.handled:
	case <-ctx.Done():
	}
	return next
}

// chooseTransport picks the first usable transport that the server supports. If the server lists none, it picks
// the current one.
func chooseTransport(usable []Transport, current Transport, reply *Reply) (Transport, bool) {
	theirs, ok := reply.SupportedConnectionTypes.Strings()
	if !ok || len(theirs) == 0 {
		return current, true
	}
	for _, t := range usable {
		if slices.Contains(theirs, string(t)) {
			return t, true
		}
	}
	return "", false
}

// connect sends one /meta/connect, over a new connection where the old one broke.
func (r *runner) connect(ctx context.Context) decision {
	s := r.session()
	if s == nil { // the connection broke just as the handshake reply arrived
		return decision{step: stepHandshake, reason: ReasonBroken, err: ErrNoSession}
	}
	if err := r.ensureConn(ctx, r.transport); err != nil {
		r.connectionLost(err)
		return r.backoff.afterConnect(nil, err, r.failures)
	}
	r.attachConn(s)
	m := wireMessage{ID: r.c.nextID(), Channel: bayeux.MetaConnect, ClientID: s.id, ConnectionType: r.transport}
	m.Ext = s.acks.beginConnect(s.receipt.connectExt())
	r.c.positions.addMarks(&m, nil)
	hold := r.advice.Timeout
	if !r.up {
		// Ask for an immediate answer, so that the application soon learns that it is connected.
		m.Advice, hold = &wireAdvice{Timeout: 0}, 0
	}
	reply, err := r.send(ctx, m, hold+r.c.cfg.MaxNetworkDelay)
	next := r.backoff.afterConnect(reply, err, r.failures)
	if errors.Is(err, bayeux.ErrTooDeep) && s.receipt.connectExt() != "" {
		next.step = stepHandshake // in this session, the server would send that message again for ever
	}
	if s.acks.endConnect(reply, err) {
		r.log.Warn("bayeux client: a batch of messages cannot be read; the rest of it is lost", zap.Error(err))
	}
	if reply != nil && reply.Advice != "" {
		r.advice = adviceOf(reply)
	}
	if next.err == nil && r.c.positions.lacksSubscription(s.requests) {
		r.closeSession()
		return decision{stepHandshake, r.backoff.delayAfter(r.failures.refused), ReasonSubscribeLost, ErrSubscribeLost}
	}
	switch {
	case next.err == nil:
		r.failures = failures{}
		if !r.up {
			r.up = true
			r.c.queueSetDisconnected(false)
			if tell := r.c.cfg.OnConnect; tell != nil {
				r.c.queueCallback(tell)
			}
		}
	case next.step == stepConnect && ctx.Err() == nil:
		r.connectionLost(next.err)
	}
	return next
}

// send exchanges one message over the connection.
func (r *runner) send(ctx context.Context, m wireMessage, wait time.Duration) (*Reply, error) {
	out, err := r.c.encodeBatch(m)
	if err != nil {
		return nil, err
	}
	replies, err := r.conn.exchange(ctx, out, wait)
	if err != nil {
		return nil, err
	}
	return &replies[0], nil
}

// ensureConn makes sure that there is a connection over t that works.
func (r *runner) ensureConn(ctx context.Context, t Transport) error {
	switch {
	case r.conn == nil:
	case isClosed(r.conn.broken()):
		r.connectionLost(r.conn.failure())
	case r.conn.transport() == t:
		return nil
	default:
		r.closeConn("Transport")
	}
	if t == LongPolling {
		r.conn = r.c.newPolling()
		return nil
	}
	s, err := r.c.dialSocket(ctx)
	if err != nil {
		return err
	}
	r.conn, r.opened = s, true
	return nil
}

// closeConn closes the connection and takes it from the session.
func (r *runner) closeConn(reason string) {
	if r.conn == nil {
		return
	}
	if s := r.session(); s != nil {
		r.c.mu.Lock()
		s.conn = nil
		r.c.mu.Unlock()
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.c.cfg.DisconnectTimeout)
	defer cancel()
	r.conn.close(ctx, reason)
	r.conn = nil
}

// attachConn gives the connection to the session.
func (r *runner) attachConn(s *session) {
	r.c.mu.Lock()
	defer r.c.mu.Unlock()
	s.conn = r.conn
}

func (r *runner) session() *session {
	r.c.mu.Lock()
	defer r.c.mu.Unlock()
	return r.c.session
}

// connectionLost notes that the connection, not the session, was lost.
func (r *runner) connectionLost(err error) {
	if r.conn != nil && isClosed(r.conn.broken()) {
		r.closeConn("")
	}
	if !r.up {
		return
	}
	r.up = false
	r.c.queueSetDisconnected(true)
	r.c.breaks.Add(1)
	r.log.Info("bayeux client: connection lost", zap.Error(err))
	if tell := r.c.cfg.OnBreak; tell != nil {
		r.c.queueCallback(func() { tell(err) })
	}
}

// sessionLost forgets the session.
func (r *runner) sessionLost(err error) {
	r.up = false
	r.c.mu.Lock()
	s := r.c.session
	r.c.session = nil
	r.c.mu.Unlock()
	if s == nil {
		return
	}
	r.c.queueSetDisconnected(true)
	r.log.Info("bayeux client: session ended", zap.String("session", shortID(s.id)), zap.Error(err))
	if tell := r.c.cfg.OnDisconnect; tell != nil {
		r.c.queueCallback(func() { tell(err) })
	}
}

// shutDown ends the session and closes the connection. If the application stopped the client, it first
// sends a /meta/disconnect.
func (r *runner) shutDown(err error) {
	if err == nil {
		r.closeSession()
	}
	r.closeConn("Disconnect")
	r.sessionLost(err)
}

// closeSession sends a /meta/disconnect if it can, and closes the connection.
func (r *runner) closeSession() {
	if s := r.session(); s != nil && r.conn != nil && !isClosed(r.conn.broken()) {
		m := wireMessage{ID: r.c.nextID(), Channel: bayeux.MetaDisconnect, ClientID: s.id}
		ctx, cancel := context.WithTimeout(context.Background(), r.c.cfg.DisconnectTimeout)
		defer cancel()
		if _, err := r.send(ctx, m, r.c.cfg.DisconnectTimeout); err != nil {
			r.log.Debug("bayeux client: no reply to the disconnect", zap.Error(err))
		}
	}
	r.closeConn("Disconnect")
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

func countTrue(set map[Transport]bool) (n int) {
	for _, in := range set {
		if in {
			n++
		}
	}
	return n
}

// shortID is as much of a clientId as a log may show: enough to find the session
// and the comet that made it, too little to speak for it.
func shortID(id string) string { return id[:min(len(id), 12)] }
