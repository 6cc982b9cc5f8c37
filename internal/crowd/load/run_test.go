package load

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }

// quickConfig is a small and short run.
func quickConfig(url string, t Transport) Config {
	cfg := DefaultConfig()
	cfg.URL, cfg.Transport, cfg.Clients = url, t, 10
	cfg.Rate, cfg.Duration, cfg.WarmUp, cfg.Settle = 100, 300*time.Millisecond, 50*time.Millisecond, time.Millisecond
	return cfg
}

// addLatency makes a round of a closed loop take time. Otherwise the loop would never let the clock advance.
func addLatency(t *testing.T) { testenv.Network(t).SetLatency(5 * time.Millisecond) }

func mustRun(t *testing.T, cfg Config) *Report {
	t.Helper()
	report, err := Run(testenv.Context(t), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// startComet starts a comet in this process.
func startComet(t *testing.T) (url string, server *comet.Server) {
	t.Helper()
	cfg := comet.DefaultConfig()
	cfg.Name = "test"
	cfg.MaxQueueBytes = 64 << 20 // frozen clients are kept
	cfg.Interval = 15 * time.Millisecond
	server, err := comet.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ln := testenv.Listen(t)
	var serving sync.WaitGroup
	serving.Go(func() { server.Serve(testenv.Context(t), ln) })
	t.Cleanup(serving.Wait)
	return "http://" + ln.Addr().String() + "/cometd", server
}

func TestACometIsClean(t *testing.T) {
	t.Parallel()
	for _, transport := range []Transport{WebSocket, LongPolling} {
		for name, change := range map[string]func(*Config){
			"rate":             func(*Config) {},
			"rooms":            func(c *Config) { c.Clients, c.Rooms, c.Publishers = 11, 4, 3 },
			"window":           func(c *Config) { c.Window = 8 },
			"window and rooms": func(c *Config) { c.Window, c.Rooms, c.Publishers = 1, 3, 2 },
			"waves":            func(c *Config) { c.Waves, c.Duration = 3, 0 },
			"large":            func(c *Config) { c.Size = 20_000 },
		} {
			t.Run(string(transport)+"/"+name, func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) {
					// A publisher that polls holds a mutex until it has its reply, and waiting for a mutex stops the clock.
					// So over long-polling, only the comet's interval takes time.
					if transport == WebSocket {
						addLatency(t)
					}
					url, server := startComet(t)
					cfg := quickConfig(url, transport)
					change(&cfg)
					r := mustRun(t, cfg)
					if !r.Clean() || r.Connected != cfg.Clients || r.Unanswered != 0 {
						t.Errorf("%+v", r)
					}
					if len(r.Memory.Waves) != cfg.Waves {
						t.Errorf("%d waves", len(r.Memory.Waves))
					}
					for _, w := range r.Memory.Waves {
						if !w.Answered {
							t.Errorf("%+v", w)
						}
					}
					if n := server.Sessions(); n != 0 {
						t.Errorf("%d sessions are left", n)
					}
					if cfg.Duration == 0 {
						if want := int64(cfg.Waves * cfg.Clients); r.Measured != nil || r.Delivered != want {
							t.Errorf("%d delivered, want %d; %+v", r.Delivered, want, r.Measured)
						}
						return
					}
					m := r.Measured
					if m.Deliveries < 10 || m.Latency.Count < 10 || m.Latency.P50 <= 0 || m.Latency.P50 > m.Latency.P99 || m.Latency.P99 > m.Latency.Max {
						t.Errorf("%+v", m)
					}
					if cfg.Window > 0 {
						return
					}
					// A message is due at each end of the measurement, and may count or not.
					if m.Published < 29 || m.Published > 31 || m.Seconds != 0.3 || m.Lag != 0 {
						t.Errorf("got %d messages in %v s with a lag of %v ms, want 30 in 0.3 s without lag", m.Published, m.Seconds, m.Lag)
					}
				})
			})
		}
	}
}

// useCPU computes until the CPU time of this process has grown.
func useCPU(t *testing.T) {
	self, err := crowd.OpenProcess(os.Getpid())
	if err != nil {
		t.Error(err)
		return
	}
	before, err := self.CPU()
	for after := before; after == before && err == nil; {
		after, err = self.CPU()
	}
	if err != nil {
		t.Error(err)
	}
}

func TestWavesOnRealSockets(t *testing.T) {
	t.Parallel()
	for _, transport := range []Transport{WebSocket, LongPolling} {
		url, _ := startComet(t)
		cfg := quickConfig(url, transport)
		cfg.Waves = 2
		cfg.Duration = 0
		cfg.Timeout = time.Minute
		if r := mustRun(t, cfg); !r.Clean() || r.Delivered != 20 {
			t.Errorf("%s: got %+v, want a clean run with 20 deliveries", transport, r)
		}
	}
}

func TestTheProcessIsRead(t *testing.T) {
	testenv.NeedLinux(t, testenv.ProcFiles)
	testenv.Run(t, func(t *testing.T) {
		url, _ := startComet(t)
		cfg := quickConfig(url, WebSocket)
		cfg.PID = os.Getpid() // The server and the tool are one process.
		cfg.Waves = 1
		cfg.Log = func(line string) {
			if strings.HasPrefix(line, "measuring") {
				time.AfterFunc(cfg.Duration/2, func() { useCPU(t) })
			}
		}
		r := mustRun(t, cfg)
		if r.Memory.BeforeBytes < 1<<20 || r.Memory.IdleBytes < 1<<20 || r.Memory.BusyBytes < 1<<20 || r.Memory.Waves[0].Bytes < 1<<20 {
			t.Errorf("%+v", r.Memory)
		}
		m := r.Measured
		if m.ServerCPU <= 0 || math.Abs(m.ServerCPU-m.ToolCPU) > 0.1 || m.CPUPerMillion <= 0 {
			t.Errorf("%+v", m)
		}
		if per := m.ServerCPU / float64(m.Deliveries) * 1e6; per != m.CPUPerMillion {
			t.Errorf("%v a million, want %v", m.CPUPerMillion, per)
		}
	})
}

// The run copes with the ways in which real servers differ.
func TestServersDiffer(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(t *testing.T, f *crowdtest.Server){
		"closes after each answer": func(_ *testing.T, f *crowdtest.Server) {
			f.Header = func(h http.Header) { h.Set("Connection", "close") }
		},
		"wants its cookies": func(t *testing.T, f *crowdtest.Server) {
			f.Header = func(h http.Header) {
				h.Add("Set-Cookie", "A=1; Path=/; HttpOnly")
				h.Add("Set-Cookie", "B=2")
			}
			var seen sync.Map
			f.Request = func(r *http.Request) {
				if _, again := seen.LoadOrStore(r.RemoteAddr, true); again && r.Header.Get("Cookie") != "A=1; B=2" {
					t.Errorf("cookie %q", r.Header.Get("Cookie"))
				}
			}
		},
		"advises an interval":     func(_ *testing.T, f *crowdtest.Server) { f.Advice = `{"reconnect":"retry","interval":5}` },
		"gives clients no advice": func(_ *testing.T, f *crowdtest.Server) { f.Advice = `{}` },
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				f := crowdtest.New(t)
				change(t, f)
				cfg := quickConfig(f.URL, LongPolling)
				cfg.Waves = 2
				if r := mustRun(t, cfg); !r.Clean() || f.Goodbyes() != cfg.Clients+1 || !r.Memory.Waves[1].Answered {
					t.Errorf("%d goodbyes, %+v", f.Goodbyes(), r)
				}
			})
		})
	}
}

func TestTLS(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		secure := testenv.Unstarted(t, f)
		secure.StartTLS()
		for _, transport := range []Transport{WebSocket, LongPolling} {
			cfg := quickConfig(secure.URL, transport)
			if _, err := Run(testenv.Context(t), cfg); err == nil || !strings.Contains(err.Error(), "certificate") {
				t.Errorf("%s: without the authority: %v", transport, err)
			}
			cfg.TLS = &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
			cfg.TLS.RootCAs.AddCert(secure.Certificate())
			if r := mustRun(t, cfg); !r.Clean() || r.Delivered == 0 {
				t.Errorf("%s: %+v", transport, r)
			}
		}
	})
}

func TestEachClientHasItsAddress(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		var mu sync.Mutex
		hosts := map[string]int{}
		f.Request = func(r *http.Request) {
			host, _, _ := net.SplitHostPort(r.RemoteAddr)
			mu.Lock()
			defer mu.Unlock()
			hosts[host]++
		}
		mustRun(t, quickConfig(f.URL, LongPolling))
		mu.Lock() // the server may still be taking a poll that was given up
		defer mu.Unlock()
		if len(hosts) != 11 {
			t.Errorf("%v", hosts)
		}
	})
}

// They are subscribed, read nothing, and are neither waited for nor counted.
func TestFrozenClients(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		addLatency(t)
		for _, transport := range []Transport{WebSocket, LongPolling} {
			url, server := startComet(t)
			cfg := quickConfig(url, transport)
			cfg.Frozen, cfg.Waves, cfg.Size, cfg.Window = 2, 1, 50_000, 1
			most := 0
			cfg.Log = func(string) { most = max(most, server.Sessions()) }
			r := mustRun(t, cfg)
			if !r.Clean() || r.Frozen != 2 || !r.Memory.Waves[0].Answered {
				t.Errorf("%s: %+v", transport, r)
			}
			if most != 13 {
				t.Errorf("%s: %d sessions at most", transport, most)
			}
		}
	})
}

func TestRunsThatCannotBe(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*testing.T, *Config)
		says   string
	}{
		"nobody there": {func(t *testing.T, c *Config) { c.URL = "http://" + testenv.Addr(t) }, "refused"},
		"silence":      {func(t *testing.T, c *Config) { c.URL = "http://" + testenv.Listen(t).Addr().String() }, "timeout"},
		"no Bayeux": {func(t *testing.T, c *Config) {
			c.URL = noBayeux(t)
			c.Transport = LongPolling
		}, "404"},
		"no WebSocket":   {func(t *testing.T, c *Config) { c.URL = noBayeux(t) }, "the server does not accept WebSockets: 404"},
		"nobody may":     {func(*testing.T, *Config) {}, "no client could connect: /meta/subscribe"},
		"URL":            {func(_ *testing.T, c *Config) { c.URL = "127.0.0.1:80" }, crowd.ErrURL.Error()},
		"no process":     {func(_ *testing.T, c *Config) { c.PID = 1 << 30 }, "process 1073741824"},
		"mistakes":       {func(_ *testing.T, c *Config) { c.Clients = 0 }, "clients: 0"},
		"too many files": {func(_ *testing.T, c *Config) { c.Clients = crowd.MaxClients }, "raise ulimit -n or use"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, known := crowd.FreeDescriptors(); !known && name == "too many files" {
				t.Skip("skipped: no limit of open files is known here")
			}
			testenv.Run(t, func(t *testing.T) {
				f := crowdtest.New(t)
				f.Refuse = func(_ string, _ int, m *bayeux.Message) string {
					if m.Channel == bayeux.MetaSubscribe {
						return "403::no"
					}
					return ""
				}
				cfg := quickConfig(f.URL, WebSocket)
				c.change(t, &cfg)
				if _, err := Run(testenv.Context(t), cfg); err == nil || !strings.Contains(err.Error(), c.says) {
					t.Errorf("%v, want %q", err, c.says)
				}
			})
		})
	}
}

func noBayeux(t *testing.T) string { return testenv.Serve(t, http.NotFoundHandler()).URL }

func TestAnInterruptEndsTheRun(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		url, _ := startComet(t)
		for _, transport := range []Transport{WebSocket, LongPolling} {
			ctx, stop := context.WithCancel(testenv.Context(t))
			cfg := quickConfig(url, transport)
			cfg.Duration = time.Minute
			var lines []string
			cfg.Log = func(line string) {
				lines = append(lines, line)
				if strings.HasPrefix(line, "measuring") {
					stop()
				}
			}
			if _, err := Run(ctx, cfg); !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
			if want := []string{"connecting 10 clients over " + string(transport), "warm-up for 50ms", "measuring for 1m0s"}; !slices.Equal(lines, want) {
				t.Errorf("%q", lines)
			}
			stop()
		}
	})
}
