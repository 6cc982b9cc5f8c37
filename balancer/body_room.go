package balancer

import (
	"runtime"
	"runtime/debug"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/limit"
)

// This file puts all large bodies that the balancer collects under one bound. A request that finds no room waits for it, and is
// refused if none becomes free (handler_body.go). A response that finds none is streamed (answer_collect.go).

// reasonMemory is the reason for refusing a large request that has found no room for its body in time.
const reasonMemory Reason = "memory"

const (
	// maxBodyRoom is the total for a process with plenty of memory, or without a limit.
	maxBodyRoom = 1 << 30
	// wholeBodyCost is how many times its size a whole body is charged. It is in memory in its pieces, joined, and as it was parsed.
	wholeBodyCost = 3
	// maxRoomWait is how long a request waits for room. It leaves time for the server, because CometD's clients give up after 10 s.
	maxRoomWait = 5 * time.Second
)

// bodyRoomFor returns the total for a process with this memory limit. The rest is for connections and small bodies.
func bodyRoomFor(memoryLimit int64) int64 { return min(memoryLimit/2, maxBodyRoom) }

// memoryLimit returns the garbage collector's limit, which the program has taken from GOMEMLIMIT or from its container.
func memoryLimit() int64 { return debug.SetMemoryLimit(-1) }

// bodyRoom is a balancer's total for collected bodies, with its metrics.
type bodyRoom struct {
	total       *limit.Room
	uncollected prometheus.Counter
}

func newBodyRoom(size int64) *bodyRoom {
	return &bodyRoom{total: limit.NewRoom(size), uncollected: prometheus.NewCounter(prometheus.CounterOpts{
		Namespace: "halley", Subsystem: "balancer", Name: "uncollected_answers_total",
		Help: "Responses that were streamed unchanged, because there was no memory to collect them.",
	})}
}

func (r *bodyRoom) collectors() []prometheus.Collector {
	used := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "halley", Subsystem: "balancer", Name: "body_bytes",
		Help: "Memory set aside for the large bodies of requests and responses that the balancer collects.",
	}, func() float64 { return float64(r.total.Used()) })
	return []prometheus.Collector{used, r.uncollected}
}

// claimKey is the key of the user value that holds a request's claim.
type claimKey struct{}

// requestClaim ties a claim to its request. A response may be written long after its handler has returned, so the handler cannot
// release the claim. fasthttp closes a user value when it is done with the request, however that has ended.
type requestClaim struct {
	claim   *limit.Claim
	cleanup runtime.Cleanup
}

// Close implements io.Closer.
func (c *requestClaim) Close() error {
	c.cleanup.Stop()
	c.claim.Release()
	return nil
}

// claimOf returns the claim of a request, which is made at the first call so that small requests cost nothing.
func (r *bodyRoom) claimOf(ctx *fasthttp.RequestCtx) *limit.Claim {
	c, ok := ctx.UserValue(claimKey{}).(*requestClaim)
	if !ok {
		c = &requestClaim{claim: r.total.NewClaim()}
		// If a connection fails just as it is hijacked, fasthttp drops the request without closing its user values.
		c.cleanup = runtime.AddCleanup(c, (*limit.Claim).Release, c.claim)
		ctx.SetUserValue(claimKey{}, c)
	}
	return c.claim
}
