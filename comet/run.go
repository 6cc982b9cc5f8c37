package comet

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

var errRanBefore = errors.New("comet: Run or Serve was already called; a comet runs only once")

// Run sweeps expired sessions and watches for clients that hang up, until ctx ends. Then the comet shuts down and
// refuses every request. Each held connect gets its session's queued messages, 402 and the advice to handshake. Each
// WebSocket gets its queued messages and is closed with 1001.
//
// Run returns when the WebSockets are closed, at the latest after ShutdownTimeout plus a second or two for close
// frames. By then, everything that it started has ended, and [Server.ServeHTTP] has answered its held connects. The
// exceptions are requests, remote calls and callbacks of local sessions that have not ended within ShutdownTimeout.
// [Server.Serve] calls Run, so call only one of the two. A second call returns an error immediately.
func (s *Server) Run(ctx context.Context) error {
	if s.ran.Swap(true) {
		return errRanBefore
	}
	// Clients are watched until all have been told goodbye.
	watch, unwatch := context.WithCancel(context.WithoutCancel(ctx))
	defer unwatch()
	var watching sync.WaitGroup
	watching.Go(func() {
		if err := s.poller.Run(watch); err != nil {
			// Not fatal: a hang-up is then noticed when the answer is written.
			s.log.Warn("hang-ups of waiting clients are not noticed", zap.Error(err))
		}
	})
	watching.Go(func() { s.durable.run(watch) })
	if s.coverage != nil {
		watching.Go(func() { s.coverage.Run(watch) })
	}
	s.sweepUntil(ctx)
	if s.durable != nil {
		defer time.AfterFunc(s.cfg.ShutdownTimeout/2, s.durable.giveUp).Stop()
	}
	s.sayGoodbye()
	s.waitForCallbacks()
	s.flusher.wait()
	unwatch()
	watching.Wait()
	return nil
}

// Leave begins the shutdown before Run's context ends. From then on, clients are refused with 402 (403 for a handshake)
// and the advice to handshake, which leads them to other comets. Messages that are already published are still
// forwarded. New ones from clients are refused, because they might not reach the other comets. Call Leave before
// stopping the cloud.
func (s *Server) Leave() { s.leaving.Store(true) }

// refuses reports whether the session's messages are refused because the comet is shutting down.
func (s *Server) refuses(session *session) bool {
	return s.stopped.Load() || s.leaving.Load() && (session == nil || !session.peer && session.local == nil)
}

// sayGoodbye answers all held connects, closes all sockets, and waits for them to finish.
func (s *Server) sayGoodbye() {
	s.Leave()
	for _, session := range s.sessions.all() {
		session.failCalls()
	}
	s.stopped.Store(true)
	s.endLife()
	sockets := s.sessions.close()
	for _, session := range s.sessions.all() {
		session.complete(outcomeLeaving)
	}
	for _, k := range sockets {
		k.close(wsframe.GoingAway, "leaving")
	}
	answered := s.conns.Close()
	late := time.AfterFunc(s.cfg.ShutdownTimeout, func() {
		for _, k := range s.sessions.close() {
			k.abort()
		}
		s.conns.Abort()
	})
	defer late.Stop()
	<-s.sessions.empty
	<-answered
	s.conns.Wait()
}
