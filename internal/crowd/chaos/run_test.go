package chaos

import (
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestNothingHappens(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		cfg := quickConfig(f.URL)
		r := mustRun(t, cfg)
		if r.Connected != cfg.Clients || r.Total.Published != 100 || r.Total.Delivered != 500 {
			t.Errorf("%d clients, %d published, %d delivered", r.Connected, r.Total.Published, r.Total.Delivered)
		}
		d := r.Total.Deliveries
		d.Delivered = 0
		if (d != Deliveries{}) || r.Total.Hit != 0 || r.Total.Unknown != 0 || r.Total.Refused != 0 || len(r.Faults) != 0 {
			t.Errorf("%+v", r.Total)
		}
		if n := f.Goodbyes(); n != cfg.Clients+2 {
			t.Errorf("%d said goodbye", n)
		}
		if len(r.Total.Groups) != 2 || r.Total.Groups[0].Clients != 10 || r.Total.Groups[1].Delivered != 250 {
			t.Errorf("%+v", r.Total.Groups)
		}
	})
}

// Each single message that the server mishandles is counted.
func TestCountsAreExact(t *testing.T) {
	t.Parallel()
	held := ""
	for name, c := range map[string]struct {
		deliver func(chosen bool, n int, m string) []string // one client is chosen
		want    Deliveries
		stray   int64
	}{
		"one missed": {func(chosen bool, n int, m string) []string {
			if chosen && n == 4 {
				return nil
			}
			return []string{m}
		}, Deliveries{Delivered: 499, Missed: 1, Untold: 1}, 0},
		"one three times": {func(chosen bool, n int, m string) []string {
			if chosen && n == 4 {
				return []string{m, m, m}
			}
			return []string{m}
		}, Deliveries{Delivered: 500, Doubled: 2}, 0},
		"two in the wrong order": {func(chosen bool, n int, m string) []string {
			switch {
			case chosen && n == 4:
				held = m
				return nil
			case chosen && n == 5:
				return []string{m, held}
			}
			return []string{m}
		}, Deliveries{Delivered: 500, Overtaken: 1}, 0},
		"one client gets nothing after the tenth": {func(chosen bool, n int, m string) []string {
			if chosen && n >= 10 {
				return nil
			}
			return []string{m}
		}, Deliveries{Delivered: 485, Missed: 15, Untold: 15}, 0},
		"one of another run": {func(chosen bool, n int, m string) []string {
			if chosen && n == 4 {
				return []string{m, strings.Replace(m, "-4-", "-99-", 1)}
			}
			return []string{m}
		}, Deliveries{Delivered: 500}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				f := crowdtest.New(t)
				first := ""
				f.Deliver = func(s string, n int, m string) []string {
					if first == "" {
						first = s
					}
					return c.deliver(s == first, n, m)
				}
				r := mustRun(t, quickConfig(f.URL))
				if r.Total.Deliveries != c.want || r.Stray != c.stray {
					t.Errorf("%+v and %d stray, want %+v and %d", r.Total.Deliveries, r.Stray, c.want, c.stray)
				}
			})
		})
	}
}

func TestDelays(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const delay = 200 * time.Millisecond
		f := crowdtest.New(t)
		f.Delay = delay
		cfg := quickConfig(f.URL)
		cfg.Late = delay / 2
		r := mustRun(t, cfg)
		if r.Total.Late != 500 || r.Total.Missed != 0 {
			t.Errorf("%+v", r.Total)
		}
		checkMillis(t, "half of them", r.Total.Latency.P50, delay)
	})
}

// A server that stands still delays also what could not even be sent to it meanwhile.
func TestWhatWaitsForAStalledServerIsLate(t *testing.T) {
	t.Parallel()
	const stall = 400 * time.Millisecond
	for _, transport := range []crowd.Transport{crowd.WebSocket, crowd.LongPolling} {
		t.Run(string(transport), func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				f := crowdtest.New(t)
				f.Refuse = func(_ string, n int, m *bayeux.Message) string {
					if n == 10 && bayeux.KindOf(m.Channel) == bayeux.Broadcast {
						time.Sleep(stall) // the fault under test
					}
					return ""
				}
				cfg := quickConfig(f.URL)
				cfg.Transport, cfg.Clients, cfg.Rooms, cfg.Publishers, cfg.Rate = transport, 1, 1, 1, 100
				cfg.Duration, cfg.Late = 800*time.Millisecond, stall/2
				r := mustRun(t, cfg)
				// Forty were due during the stall; half of them waited for more than half of it.
				if r.Total.Delivered != 80 || r.Total.Late < 18 {
					t.Errorf("%+v", r.Total)
				}
				checkMillis(t, "the slowest", r.Total.Latency.Max, stall)
			})
		})
	}
}

// A client whose session is ended is counted, with how long it was away and what it missed.
func TestWhoIsSentAway(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		cfg := quickConfig(f.URL)
		cfg.Duration = 2 * time.Second
		var gone int
		cfg.Plan = []Planned{{At: 500 * time.Millisecond, Act: act(func() {
			gone = f.Forget(func(subscription string, n int) bool { return subscription != "" && n%2 == 0 })
		})}}
		r := mustRun(t, cfg)
		if len(r.Faults) != 1 || gone == 0 {
			t.Fatalf("%d gone, %+v", gone, r.Faults)
		}
		o := r.Faults[0].Outcome
		if o.Hit != gone || o.Away != 0 || o.Back.Count != int64(gone) || o.Resumed != 0 || o.Handshakes != gone {
			t.Errorf("%d gone, %+v", gone, o)
		}
		if missed := f.Missed(); o.Missed != int64(missed) || r.Total.Missed != o.Missed {
			t.Errorf("%d missed, want %d", o.Missed, missed)
		}
		checkMillis(t, "the fault", r.Faults[0].At*1000, 500*time.Millisecond)
		for _, g := range o.Groups {
			// CometD's client reconnects a second after its socket has closed. A polling client gets 402, and handshakes at once.
			least := time.Second
			if g.Transport == crowd.LongPolling {
				least = 0
			}
			if g.Hit > 0 {
				checkMillis(t, string(g.Transport), g.Back.P50, least)
			}
		}
		if r.Before.Hit != 0 || r.Before.Missed != 0 {
			t.Errorf("before: %+v", r.Before)
		}
	})
}

// A publisher that has lost its session publishes what was due when it has another.
func TestAPublisherIsSentAway(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		cfg := quickConfig(f.URL)
		cfg.Transport, cfg.Duration, cfg.Late = crowd.WebSocket, time.Second, 500*time.Millisecond
		cfg.Plan = []Planned{{At: 300 * time.Millisecond, Act: act(func() {
			f.Forget(func(subscription string, _ int) bool { return subscription == "" })
		})}}
		r := mustRun(t, cfg)
		o := r.Total
		if o.Published != 200 || o.Hit != 0 || o.Missed != 0 || o.Refused != 0 || o.Delivered != int64(5*(200-o.Unknown)) {
			t.Errorf("%+v", o)
		}
		// What was due while the publishers were away arrives late, unless they had sent it before they noticed.
		if o.Late == 0 || o.Late+int64(5*o.Unknown) < 400 {
			t.Errorf("%d deliveries are late, and the fate of %d messages is unknown", o.Late, o.Unknown)
		}
		checkMillis(t, "the slowest", o.Latency.Max, time.Second)
	})
}
