package load

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Each fault of the server is counted as what it is, and as nothing else.
func TestFaultsAreCounted(t *testing.T) {
	t.Parallel()
	type outcome struct{ lost, doubled, overtaken, stray int64 }
	held := ""
	for name, c := range map[string]struct {
		deliver func(session string, n int, m string) []string
		want    outcome
	}{
		"none": {func(_ string, _ int, m string) []string { return []string{m} }, outcome{}},
		"one lost": {func(s string, n int, m string) []string {
			if s == "s3" && n == 2 {
				return nil
			}
			return []string{m}
		}, outcome{lost: 1}},
		"one client gets nothing from the fifth on": {func(s string, n int, m string) []string {
			if s == "s3" && n >= 5 && n < 8 {
				return nil
			}
			return []string{m}
		}, outcome{lost: 3}},
		"one thrice": {func(s string, n int, m string) []string {
			if s == "s4" && n == 1 {
				return []string{m, m, m}
			}
			return []string{m}
		}, outcome{doubled: 2}},
		"two swapped": {func(s string, n int, m string) []string {
			switch {
			case s == "s5" && n == 3:
				held = m
				return nil
			case s == "s5" && n == 4:
				return []string{m, held}
			}
			return []string{m}
		}, outcome{overtaken: 1}},
		"of no room": {func(s string, n int, m string) []string {
			if s == "s6" && n == 0 {
				return []string{m, strings.Replace(m, "-0-0-", "-1-0-", 1), strings.Replace(m, "-0-0-", "-0-99999999-", 1)}
			}
			return []string{m}
		}, outcome{stray: 2}},
	} {
		for _, transport := range []Transport{WebSocket, LongPolling} {
			t.Run(name+"/"+string(transport), func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) {
					f := crowdtest.New(t)
					f.Deliver = c.deliver
					cfg := quickConfig(f.URL, transport)
					cfg.Timeout = 2 * time.Second // the run waits a fifth of this for lost messages
					r := mustRun(t, cfg)
					if got := (outcome{r.Lost, r.Doubled, r.Overtaken, r.Stray}); got != c.want {
						t.Errorf("%+v, want %+v", got, c.want)
					}
					if r.Clean() != (c.want == outcome{}) {
						t.Errorf("clean: %v", r.Clean())
					}
					if want := r.Published*int64(cfg.Clients) - c.want.lost; r.Delivered != want || r.Published < 10 {
						t.Errorf("%d delivered of %d published, want %d", r.Delivered, r.Published, want)
					}
				})
			})
		}
	}
}

// The wait for messages in transit lasts as long as they keep coming. Otherwise a server's backlog would count as lost.
func TestABacklogIsAwaited(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const backlog = 10
		r := &run{cfg: DefaultConfig(), begin: time.Now(), meter: newMeter(), rooms: []*room{newRoom("/a", 0, 0)}, clients: []*client{{}}}
		r.rooms[0].Published.Store(backlog)
		var delivering sync.WaitGroup
		defer delivering.Wait()
		delivering.Go(func() {
			for range backlog {
				time.Sleep(r.cfg.Timeout / 10) // This is half of the silence that ends the wait.
				sh := &r.meter.shards[0]
				sh.mu.Lock()
				sh.first++
				sh.mu.Unlock()
			}
		})
		err := r.awaitInTransit(t.Context())
		if got := r.meter.totalCounts().first; err != nil || got != backlog {
			t.Errorf("the wait ended after %d deliveries with the error %v, want %d and no error", got, err, backlog)
		}
	})
}

// In a closed loop nobody waits for a client that is gone.
func TestAClosedLoopGoesOnWithoutTheGone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		addLatency(t)
		f := crowdtest.New(t)
		f.Deliver = func(s string, n int, m string) []string {
			if s == "s2" && n == 3 {
				f.Cut(s)
				return nil
			}
			return []string{m}
		}
		cfg := quickConfig(f.URL, WebSocket)
		cfg.Window = 2
		cfg.Timeout = 5 * time.Second
		if r := mustRun(t, cfg); len(r.Gone) != 1 || r.Published < 30 {
			t.Errorf("%d published, gone: %v", r.Published, r.Gone)
		}
	})
}

// In a closed loop a lost delivery is waited for until the timeout, and then the loop goes on.
func TestALossDoesNotStopTheLoop(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		addLatency(t)
		f := crowdtest.New(t)
		f.Deliver = func(s string, n int, m string) []string {
			if s == "s1" && n == 10 {
				return nil
			}
			return []string{m}
		}
		cfg := quickConfig(f.URL, WebSocket)
		f.Advice = `{"reconnect":"retry","interval":0,"timeout":60000}`
		cfg.Window, cfg.Timeout, cfg.Duration = 4, time.Second, 1300*time.Millisecond
		r := mustRun(t, cfg)
		if r.Lost != 1 || r.Published < 60 {
			t.Errorf("%d lost of %d", r.Lost, r.Published)
		}
	})
}

func TestRefusedPublishesAreNotLost(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		addLatency(t)
		for _, transport := range []Transport{WebSocket, LongPolling} {
			for _, window := range []int{0, 2} {
				f := crowdtest.New(t)
				f.Refuse = func(_ string, n int, m *bayeux.Message) string {
					if strings.HasPrefix(m.Channel, "/load/") && (n == 2 || n == 4) {
						return "403::publish_denied"
					}
					return ""
				}
				cfg := quickConfig(f.URL, transport)
				cfg.Window = window
				r := mustRun(t, cfg)
				if r.Refused["403::publish_denied"] != 2 || r.Lost != 0 || r.Clean() || r.Delivered != (r.Published-2)*int64(cfg.Clients) {
					t.Errorf("%s, window %d: %+v", transport, window, r)
				}
			}
		}
	})
}

func TestClientsThatGoAreCountedByReason(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		f.Deliver = func(s string, n int, m string) []string {
			if s == "s2" && n == 3 {
				f.Cut(s)
				return nil
			}
			return []string{m}
		}
		f.Refuse = func(s string, _ int, m *bayeux.Message) string {
			if s == "s5" && m.Channel == bayeux.MetaSubscribe {
				return "403::subscribe_denied"
			}
			return ""
		}
		cfg := quickConfig(f.URL, WebSocket)
		r := mustRun(t, cfg)
		if r.Connected != 9 || r.Gone[`/meta/subscribe: refused: "403::subscribe_denied"`] != 1 || len(r.Gone) != 2 || r.Clean() {
			t.Errorf("%+v", r)
		}
		if want := r.Published - 3; r.Lost != want {
			t.Errorf("%d lost, want %d", r.Lost, want)
		}
	})
}

func TestALostPublisherEndsTheRun(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for _, transport := range []Transport{WebSocket, LongPolling} {
			f := crowdtest.New(t)
			f.Refuse = func(s string, n int, m *bayeux.Message) string {
				// The publisher is the first to come; its second held connect.
				if s == "s0" && m.Channel == bayeux.MetaConnect && n == 2 {
					return "402::session_unknown"
				}
				return ""
			}
			if transport == WebSocket {
				f.Deliver = func(_ string, n int, m string) []string {
					if n == 5 {
						f.Cut("s0")
					}
					return []string{m}
				}
			}
			cfg := quickConfig(f.URL, transport)
			cfg.Duration = time.Minute
			if _, err := Run(testenv.Context(t), cfg); !errors.Is(err, errPublisher) {
				t.Errorf("%s: %v", transport, err)
			}
		}
	})
}

func TestAnAbortedPublishEndsTheRun(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		f.Request = func(r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if bytes.Contains(body, []byte(`"data"`)) {
				panic(http.ErrAbortHandler)
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
		}
		if _, err := Run(testenv.Context(t), quickConfig(f.URL, LongPolling)); !errors.Is(err, errPublisher) {
			t.Errorf("got %v, want %v", err, errPublisher)
		}
	})
}

func TestAPublishThatCannotBeSentEndsTheRun(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		f.Header = func(h http.Header) { h.Set("Connection", "close") }
		cfg := quickConfig(f.URL, LongPolling)
		cfg.WarmUp = 55 * time.Millisecond // It ends between two messages.
		cfg.Log = func(line string) {
			if strings.HasPrefix(line, "measuring") {
				f.Listener.Close()
			}
		}
		if _, err := Run(testenv.Context(t), cfg); !errors.Is(err, errPublisher) || !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("got %v, want %v because the connection was refused", err, errPublisher)
		}
	})
}
