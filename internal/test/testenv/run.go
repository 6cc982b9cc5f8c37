package testenv

import (
	"context"
	"net"
	"os"
	"os/signal"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/test/memnet"
)

// Run runs test in virtual time, with a network in memory. The clock advances only while all of the test's goroutines
// wait, so a timeout costs no time, and a busy machine cannot make one run out.
//
// [Listen], [Dial] and the other functions of this package that open sockets use that network, and so does the product
// when it runs with [Context]. A real socket or process would stop the clock. The test cannot call t.Run or t.Parallel:
// call Run in each subtest instead. All goroutines that the test starts must end with it.
//
// After [AllowSockets], Run may use real sockets and real time instead.
func Run(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if runsOnSockets(t) {
		test(t)
		return
	}
	initLibraries()
	if Race {
		defer useOneProcessor()()
	}
	synctest.Test(t, func(t *testing.T) { //nolint:forbidigo // This is the only call.
		s := &simulation{network: memnet.New(0)}
		simulations.Store(t.Name(), s)
		t.Cleanup(func() {
			s.network.Close()
			time.Sleep(fasthttpLinger)
			simulations.Delete(t.Name())
		})
		test(t)
	})
}

// fasthttpLinger is more than the time for which goroutines of fasthttp sleep after their server or client has stopped.
const fasthttpLinger = time.Minute

// initLibraries has libraries make what they keep from their first use on, because that must not happen in virtual time: the
// goroutine that updates fasthttp's Date header, those that deliver signals, and the channels that guard the resolver's settings.
var initLibraries = sync.OnceFunc(func() {
	new(fasthttp.ResponseHeader).Header()
	unused := make(chan os.Signal, 1)
	signal.Notify(unused, os.Interrupt)
	signal.Stop(unused)
	offline := net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }}
	_, _ = offline.LookupAddr(context.Background(), "127.0.0.1")
})

// simulation is the surroundings of a test in virtual time.
type simulation struct {
	network *memnet.Network
	ports   atomic.Int32 // how many Port has handed out
}

// simulations has the *simulation of each test that is running in virtual time, by the test's name.
var simulations sync.Map

// simulationOf returns nil for a test in real time.
func simulationOf(tb testing.TB) *simulation {
	found, _ := simulations.Load(tb.Name())
	s, _ := found.(*simulation)
	return s
}

// localhost returns the machine on which a test's servers and clients run, unless the test makes other hosts.
func (s *simulation) localhost() *memnet.Host { return s.network.Host(memnet.Localhost) }

// Virtual reports whether the test runs in virtual time.
func Virtual(tb testing.TB) bool { return simulationOf(tb) != nil }

// Network returns the network of a test in [Run], for tests that need several hosts, latency or faults.
func Network(tb testing.TB) *memnet.Network {
	tb.Helper()
	s := simulationOf(tb)
	if s == nil {
		tb.Fatal("testenv: this test runs on real sockets; Network needs Run, and NeedVirtualTime after AllowSockets")
	}
	return s.network
}

// Context is like tb.Context. A balancer, comet, cluster or command that runs with it opens its sockets on the test's network.
func Context(tb testing.TB) context.Context {
	if s := simulationOf(tb); s != nil {
		return testhook.WithHost(tb.Context(), s.localhost())
	}
	return tb.Context()
}

// bubbles counts the bubbles that are running.
var bubbles struct {
	sync.Mutex
	running    int
	processors int // before the first one began
}

// useOneProcessor limits the process to one processor while any bubble runs. Go 1.26 gives all timers of a bubble one
// context of the race detector, and two goroutines that read due timers at the same moment corrupt it, which crashes
// the process (go.dev/issue/78156). Races are still found: the detector looks for missing synchronization, not for
// overlap in time.
func useOneProcessor() (release func()) {
	bubbles.Lock()
	defer bubbles.Unlock()
	if bubbles.running == 0 {
		bubbles.processors = runtime.GOMAXPROCS(1)
	}
	bubbles.running++
	return func() {
		bubbles.Lock()
		defer bubbles.Unlock()
		bubbles.running--
		if bubbles.running == 0 {
			runtime.GOMAXPROCS(bubbles.processors)
		}
	}
}
