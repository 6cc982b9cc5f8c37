package comet

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/web/endpoint"
	"github.com/halleycomet/halley/internal/web/sticky"
)

const (
	// stepBackDrain limits the time in which StepBack moves clients before checks fail.
	stepBackDrain = 5 * time.Second
	// stepBackSweep is how often it looks for sessions whose handshake was under way when it began.
	stepBackSweep = time.Second
)

// absence is the state of a comet during StepBack.
type absence struct {
	why     func() string
	drained atomic.Bool // the clients have been moved, or their time is up
}

// StepBack takes the comet out of service until ctx ends, and returns then. An *oort.Cloud calls it while the comet is
// cut off from the others or from the store. Calls must not overlap.
//
// Handshakes are refused and clients are moved as by [Server.Drain]. After that, at the latest after 5 s, health checks
// get the status 503 with the line that why returns. They do not fail earlier, because a balancer takes the clients off
// a failed comet without their queued messages. Other comets and local sessions are served throughout.
func (s *Server) StepBack(ctx context.Context, why func() string) {
	a := &absence{why: why}
	s.absence.Store(a)
	defer s.absence.Store(nil)
	for ctx.Err() == nil {
		moving, cancel := context.WithTimeout(ctx, stepBackDrain)
		s.drainAll(moving, slices.DeleteFunc(s.sessions.ordinary(), (*session).toldToMove))
		cancel()
		a.drained.Store(true)
		sleep.For(ctx, stepBackSweep)
	}
}

// toldToMove reports whether the session's drain is done.
func (s *session) toldToMove() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.drain == drainDone
}

// failCheck answers a health check of a comet that has stepped back, and reports whether it did.
func (s *Server) failCheck(ctx *fasthttp.RequestCtx, messages []bayeux.Message) bool {
	a := s.absence.Load()
	if a == nil || !a.drained.Load() || !isCheck(&ctx.Request.Header, messages) {
		return false
	}
	s.refuse(ctx, RefusedCutOff, fasthttp.StatusServiceUnavailable, a.why())
	return true
}

// isolator is a [Cloud] that knows whether it is linked with none of the servers that it should join.
type isolator interface{ Isolated() error }

// warnCheck has the answer to a health check say if the comet is isolated, for the balancer's status.
func (s *Server) warnCheck(ctx *fasthttp.RequestCtx) {
	h := &ctx.Request.Header
	if cloud, ok := s.cloud.(isolator); ok && string(h.UserAgent()) == endpoint.CheckAgent && !proxied(h) {
		if err := cloud.Isolated(); err != nil {
			ctx.Response.Header.Set(endpoint.WarningHeader, err.Error())
		}
	}
}

// isCheck recognises the requests with which balancers check a comet. A check's handshake differs from a
// client's only in its User-Agent, and would pass if it were merely denied. What a balancer forwards is
// never a check, so clients behind it do not learn the names of comets.
func isCheck(h *fasthttp.RequestHeader, messages []bayeux.Message) bool {
	return !proxied(h) && (len(messages) == 0 || messages[0].ClientID == sticky.CheckClientID || string(h.UserAgent()) == endpoint.CheckAgent)
}
