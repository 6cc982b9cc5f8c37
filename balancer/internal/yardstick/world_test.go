package yardstick

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }

const (
	numUsers = 12
	// calmTime is how long a site runs at least before its fault. All users arrive in the first half of it.
	calmTime = 12 * time.Second
	// recoveryTime is how long a site runs on after its fault, apart from two further checks.
	recoveryTime = 20 * time.Second
)

// world is one run of a site behind one proxy.
type world struct {
	site    site
	t       *testing.T
	ctx     context.Context // It ends with the run.
	running sync.WaitGroup
	servers []*server // The backup is the last.
	faultAt time.Time
}

// proxy starts a proxy in front of the world's servers, which runs until the world ends.
type proxy func(w *world, ln net.Listener)

// run returns what each user has met. The seed chooses when the users arrive, their addresses, and when the fault begins.
func (s site) run(t *testing.T, seed uint64, startProxy proxy) (outcomes []outcome) {
	testenv.Run(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(seed, 2))
		upTo := func(d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }
		faultAt := time.Now().Add(calmTime + upTo(2*time.Second))
		ctx, cancel := context.WithDeadline(t.Context(), faultAt.Add(min(wholeRun, s.lasts+recoveryTime+2*s.checkInterval)))
		defer cancel()
		w := &world{site: s, t: t, ctx: ctx, faultAt: faultAt}
		testenv.Network(t).SetLatency(time.Millisecond)
		w.startServers()
		startProxy(w, w.listen(proxyHost))

		outcomes = make([]outcome, numUsers)
		for n := range numUsers {
			u := newUser(w, n, fmt.Sprintf("10.1.%d.%d", r.IntN(256), n))
			arrival := time.Now().Add(time.Second + upTo(5*time.Second))
			w.running.Go(func() { outcomes[n] = u.live(arrival) })
		}
		w.running.Wait()
	})
	return outcomes
}

func (w *world) startServers() {
	for i := range w.site.servers {
		w.servers = append(w.servers, &server{world: w, number: i})
	}
	if w.site.backup != noBackup {
		w.servers = append(w.servers, &server{world: w, number: w.site.servers})
	}
	for _, s := range w.servers {
		s.start()
		if w.site.hits(s.number) {
			w.running.Go(s.suffer)
		}
	}
}

// The hosts of the network, beside those of the servers.
const (
	proxyHost = "proxy"
	usersHost = "users"
)

func (w *world) host(name string) *memnet.Host { return testenv.Network(w.t).Host(name) }

func (w *world) addrOf(host string) string { return w.host(host).Addr(80) }

func (w *world) listen(host string) net.Listener {
	ln, err := w.host(host).Listen(w.addrOf(host))
	if err != nil {
		panic(err) // Nothing else listens on this host, and a restart is outside the test's goroutine.
	}
	return ln
}

// serve serves HTTP until ctx ends.
func serve(ctx context.Context, ln net.Listener, handler http.HandlerFunc) {
	s := &http.Server{Handler: handler}
	go s.Serve(ln)
	context.AfterFunc(ctx, func() { s.Close() })
}

// cookieOf returns the value of a cookie, or "".
func cookieOf(r *http.Request, name string) string {
	if c, err := r.Cookie(name); err == nil {
		return c.Value
	}
	return ""
}
