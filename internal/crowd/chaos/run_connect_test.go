package chaos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The run waits while clients keep connecting, and a while longer. It fails without any client, or without a publisher.
func TestConnectClients(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		come connectProgress // of three clients and one publisher
		ramp time.Duration
		took time.Duration
		want string // the error, or the last line of the log
	}{
		"all":                     {connectProgress{publishers: 1, clients: 3}, 0, 0, "connecting 3 clients over WebSocket"},
		"no client":               {connectProgress{publishers: 1, why: "refused"}, 0, 10 * s, "no client could connect: refused"},
		"no answer":               {connectProgress{}, 0, 10 * s, "no client could connect: no response within 10s"},
		"nothing at the URL":      {connectProgress{why: "HTTP status 404", wrongURL: true}, 20 * s, 0, "no client could connect: HTTP status 404"},
		"no publisher":            {connectProgress{clients: 3, why: "refused"}, 0, 10 * s, "a publisher could not connect: refused"},
		"not all":                 {connectProgress{publishers: 1, clients: 2, why: "refused"}, 0, 10 * s, "1 of 3 clients have not connected: refused"},
		"not all, the last late":  {connectProgress{publishers: 1, clients: 2, lastConnect: 5 * s, why: "refused"}, 0, 15 * s, "1 of 3 clients have not connected: refused"},
		"not all, one misled":     {connectProgress{publishers: 1, clients: 2, why: "HTTP status 404", wrongURL: true}, 0, 10 * s, "1 of 3 clients have not connected: HTTP status 404"},
		"not all, over some time": {connectProgress{publishers: 1, clients: 2, why: "refused"}, 20 * s, 30 * s, "1 of 3 clients have not connected: refused"},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				r, got := newLoneClient(t, Kind{}, nil).run, ""
				r.clients, r.publishers, r.connecting = nil, []*publisher{{run: r}}, c.come
				r.cfg = Config{Clients: 3, Transport: crowd.WebSocket, Ramp: c.ramp, Log: func(line string) { got = line }}
				nobody, cancel := context.WithCancel(t.Context())
				cancel() // the test sets the clients' progress itself
				var all sync.WaitGroup
				err := r.connectClients(t.Context(), nobody, &all)
				all.Wait()
				if err != nil {
					got = err.Error()
				}
				if took := r.now(); got != c.want || took < c.took || took > c.took+100*time.Millisecond {
					t.Errorf("after %v: %s; want after %v: %s", took, got, c.took, c.want)
				}
				if c.come.clients == 0 && !errors.Is(err, errNoneConnected) {
					t.Error(err)
				}
			})
		})
	}
}

// A wrong URL is reported in preference to other failures.
func TestWrongURLIsThePreferredReason(t *testing.T) {
	r := newLoneClient(t, Kind{}, nil).run
	for _, why := range []*failure{{why: "refused"}, {why: "HTTP status 404", wrongURL: true}, {why: "no answer in time"}, nil} {
		r.countFirstConnect(&client{run: r}, why)
	}
	if e := r.connecting; e.why != "HTTP status 404" || !e.wrongURL || e.clients != 1 {
		t.Errorf("%+v", e)
	}
}

// At the end, the run waits neither for clients that gave up or never connected, nor for publishers.
func TestRemainingClients(t *testing.T) {
	r := newLoneClient(t, Kind{}, nil).run
	r.connecting.clients = 3
	for _, c := range []*client{{everConnected: true}, {everConnected: true, publisher: &publisher{}}, {}} {
		r.countLostClient(c, &failure{why: "the server has ended the session"})
	}
	if n := r.remainingClients(); n != 2 || r.failures["gave up: the server has ended the session"] != 3 {
		t.Errorf("%d are waited for; %v", n, r.failures)
	}
}

// A redirect, a page or a 404 at the URL is reported at once, over each transport.
func TestNothingOfBayeuxAtTheURL(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for _, c := range []struct {
			answer        http.HandlerFunc
			polls, socket string // the end of what is told
		}{
			{http.NotFound, "HTTP status 404", "the server does not accept WebSockets: 404 Not Found"},
			{func(w http.ResponseWriter, r *http.Request) {
				http.Redirect(w, r, "/cometd", http.StatusMovedPermanently)
			}, "/cometd; use that URL", "/cometd; use that URL"},
			{func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<h1>It works!</h1>") }, "contains no reply on /meta/handshake", "the server does not accept WebSockets: 200 OK"},
		} {
			s := testenv.Serve(t, c.answer)
			for transport, want := range map[crowd.Transport]string{MixedTransports: c.polls, crowd.LongPolling: c.polls, crowd.WebSocket: c.socket} {
				cfg := quickConfig(s.URL)
				cfg.Transport = transport
				begun := time.Now()
				_, err := Run(testenv.Context(t), cfg)
				if took := time.Since(begun); !errors.Is(err, errNoneConnected) || !strings.HasSuffix(err.Error(), want) || took > networkDelay/2 {
					t.Errorf("%s: after %v: %v, want %s", transport, took, err, want)
				}
			}
		}
	})
}

// A temporary failure is not taken for a wrong URL, nor is a refused upgrade if some clients use long-polling.
func TestTemporaryFailureIsNoWrongURL(t *testing.T) {
	for _, c := range []struct {
		transport crowd.Transport
		err       error
		misled    bool
	}{
		{MixedTransports, crowd.UpgradeError{Code: http.StatusNotFound}, false},
		{crowd.WebSocket, crowd.UpgradeError{Code: http.StatusNotFound}, true},
		{crowd.WebSocket, crowd.UpgradeError{Code: http.StatusServiceUnavailable}, false},
		{crowd.LongPolling, crowd.StatusError(http.StatusServiceUnavailable), false},
		{crowd.LongPolling, crowd.StatusError(http.StatusNotFound), true},
		{crowd.WebSocket, errors.New("refused"), false},
	} {
		client := newLoneClient(t, Kind{}, nil)
		client.run.cfg.Transport = c.transport
		if got := client.failureOf(stepHandshake, fmt.Errorf("connect: %w", c.err)); got.wrongURL != c.misled {
			t.Errorf("%s, %v: %v", c.transport, c.err, got.wrongURL)
		}
	}
	text := crowd.NewBuffer()
	*text = append(*text, "[]"...)
	// After a successful handshake, the URL cannot be wrong.
	if c := newLoneClient(t, Kind{}, nil); c.handleReceived(text, nil) || c.failure.wrongURL || c.failure.why != "the response contains no reply on /meta/connect" {
		t.Errorf("an answer without a reply to the connect: %+v", c.failure)
	}
}

// A run that is interrupted before publishing returns at once and without a report, even if the server is silent.
func TestInterruptedBeforeTheBegin(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		silent := testenv.Listen(t)
		for _, url := range []string{"http://" + silent.Addr().String(), crowdtest.New(t).URL} {
			cfg := quickConfig(url)
			cfg.Settle = time.Hour
			ctx, cancel := context.WithTimeout(testenv.Context(t), 300*time.Millisecond)
			defer cancel()
			begun := time.Now()
			_, err := Run(ctx, cfg)
			if took := time.Since(begun); !errors.Is(err, ErrEarly) || took != 300*time.Millisecond {
				t.Errorf("%s: got %v after %v, want %v after 300ms", url, err, took, ErrEarly)
			}
		}
	})
}

// An interrupted run without faults reports at once, and publishes nothing more.
func TestInterruptedWhilePublishing(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		ctx, cancel := context.WithCancel(testenv.Context(t))
		defer cancel()
		f.Deliver = func(_ string, _ int, m string) []string {
			cancel()
			return []string{m}
		}
		cfg := quickConfig(f.URL)
		cfg.Duration, cfg.Grace = time.Hour, time.Hour
		begun := time.Now()
		r, err := Run(ctx, cfg)
		if took := time.Since(begun); err != nil || !r.Interrupted || took > graceInterrupted {
			t.Errorf("%v after %v", err, took)
		}
	})
}

// Only clients that keep cookies send them, and the configured number of source addresses is used.
func TestCookiesAndAddresses(t *testing.T) {
	t.Parallel()
	for _, addresses := range []int{0, 5} {
		t.Run(fmt.Sprint(addresses), func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				f := crowdtest.New(t)
				f.Header = func(h http.Header) { h.Set("Set-Cookie", "Home=1; Path=/") }
				var mu sync.Mutex
				hosts := map[string]bool{} // whether a cookie came from there
				f.Request = func(r *http.Request) {
					host, _, _ := net.SplitHostPort(r.RemoteAddr)
					mu.Lock()
					defer mu.Unlock()
					hosts[host] = hosts[host] || r.Header.Get("Cookie") == "Home=1"
				}
				cfg := quickConfig(f.URL)
				cfg.Transport, cfg.Cookies, cfg.Addresses, cfg.Duration, cfg.Settle = crowd.LongPolling, Half, addresses, 100*time.Millisecond, 0
				r := mustRun(t, cfg)
				if g := r.Total.Groups; len(g) != 2 || !g[0].Cookies || g[1].Cookies {
					t.Errorf("%+v", g)
				}
				mu.Lock()
				defer mu.Unlock()
				with := 0
				for _, shown := range hosts {
					if shown {
						with++
					}
				}
				if (addresses == 0 && (len(hosts) != 22 || with != 11)) || (addresses > 0 && len(hosts) != addresses) {
					t.Errorf("%d addresses, %d with cookies", len(hosts), with)
				}
			})
		})
	}
}

// A message that a client did not subscribe to is no delivery, even if it belongs to this run.
func TestWhatIsNotForAClient(t *testing.T) {
	c := newLoneClient(t, Kind{}, nil)
	c.room.Published.Store(2)
	var text []byte
	for _, m := range []crowd.Mark{{Room: 0, Seq: 1}, {Room: 1, Seq: 0}, {Room: 0, Seq: 2}, {Room: 0, Seq: 0}, {Room: 0, Seq: 0}} {
		text = c.run.marks.Append(text, m)
	}
	c.run.countDeliveries(c, text)
	if d := c.run.tally.windowAt(0).groups[0].Deliveries; d != (Deliveries{Delivered: 2, Overtaken: 1, Doubled: 1}) || c.run.stray.Load() != 2 {
		t.Errorf("%+v, %d stray", d, c.run.stray.Load())
	}
}

// A server that has a new reason each time does not fill the memory. The sum stays right.
func TestReasonsAreBounded(t *testing.T) {
	r := newLoneClient(t, Kind{}, nil).run
	for i := range 3 * maxReasons {
		r.countFailure(strings.Repeat("x", i))
		r.countFailure("")
	}
	if len(r.failures) != maxReasons+1 || r.failures[""] != 3*maxReasons+1 || r.failures["other"] != 2*maxReasons {
		t.Errorf("%d reasons, %d, %d others", len(r.failures), r.failures[""], r.failures["other"])
	}
}

// The live line has rates of the last second.
func TestProgress(t *testing.T) {
	r := newLoneClient(t, Kind{}, nil).run
	r.cfg.Duration = time.Minute
	r.tally.markStart(time.Second)
	r.tally.addConnected(7, time.Second)
	got := r.progressBetween(snapshot{published: 10, delivered: 100, handshakes: 5}, snapshot{at: 3 * time.Second, published: 30, delivered: 500, handshakes: 6}, 2)
	if want := (Progress{At: 2 * time.Second, Of: time.Minute, Connected: 7, Clients: 1, Published: 10, Delivered: 200, Handshakes: 1}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// Clients start evenly over the ramp, and each room has the same number of each kind.
func TestClientsAreSpread(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		r := newLoneClient(t, Kind{}, nil).run
		r.tally = newTally(make([]Kind, 2), time.Second, time.Second)
		r.clients, r.rooms, r.cfg = nil, []*room{{}, {Room: crowd.Room{Index: 1}}}, Config{Clients: 8, Ramp: 16 * time.Second}
		r.connecting.clients = 8
		nobody, cancel := context.WithCancel(t.Context())
		cancel()
		var all sync.WaitGroup
		if err := r.connectClients(t.Context(), nobody, &all); err != nil {
			t.Fatal(err)
		}
		all.Wait()
		seen := map[[2]int]int{} // by room and kind
		for i, c := range r.clients {
			seen[[2]int{c.room.Index, c.kind}]++
			if want := time.Duration(2*i) * time.Second; c.startDelay != want || c.number != i {
				t.Errorf("client %d comes in after %v, want %d after %v", c.number, c.startDelay, i, want)
			}
		}
		for at, n := range seen {
			if n != 2 || len(seen) != 4 {
				t.Errorf("room %d has %d of kind %d", at[0], n, at[1])
			}
		}
	})
}
