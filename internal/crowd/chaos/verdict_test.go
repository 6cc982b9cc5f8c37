package chaos

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// service is a real comet in virtual time, and the configuration of a run against it.
type service struct {
	*testing.T
	*memnet.Host
	server *comet.Server
	tool   *memnet.Host
	cfg    Config
}

// newService starts a comet whose network has this latency in each direction.
func newService(t *testing.T, latency time.Duration) *service {
	t.Helper()
	network := testenv.Network(t)
	network.SetLatency(latency)
	s := &service{T: t, Host: network.Host("server"), tool: network.Host("tool"), cfg: DefaultConfig()}
	s.cfg.URL = "http://" + s.Addr(80) + "/cometd"
	s.cfg.Duration = 20 * time.Second
	s.cfg.Clients = 4
	s.cfg.Rooms = 2
	s.cfg.Rate = 20
	ln, err := s.Listen(s.Addr(80))
	if err != nil {
		t.Fatal(err)
	}
	cfg := comet.DefaultConfig()
	cfg.Name = "server"
	if s.server, err = comet.New(cfg); err != nil {
		t.Fatal(err)
	}
	go s.server.Serve(testhook.WithHost(t.Context(), s.Host), ln)
	return s
}

func (s *service) at(when time.Duration, fault func()) {
	s.cfg.Plan = append(s.cfg.Plan, Planned{At: when, Act: act(fault)})
}

// filter lets pass only those messages on channels with this prefix for which pass returns true.
func (s *service) filter(prefix string, pass func() bool) (remove func()) {
	return s.server.AddExtension(comet.Extension{Incoming: func(m *comet.Message) bool { return !strings.HasPrefix(m.Channel, prefix) || pass() }})
}

func (s *service) run() (*Report, error) { return Run(testhook.WithHost(s.Context(), s.tool), s.cfg) }

func (s *service) mustRun() *Report {
	s.Helper()
	r, err := s.run()
	if err != nil {
		s.Fatal(err)
	}
	return r
}

func (s *service) expectations(list string) (all []Expectation) {
	s.Helper()
	for text := range strings.SplitSeq(list, ",") {
		e, err := ParseExpectation(text)
		if err != nil {
			s.Fatal(err)
		}
		all = append(all, e)
	}
	return all
}

// expect checks figures of a report.
func (s *service) expect(r *Report, list string) {
	s.Helper()
	if err := r.Verdict(s.expectations(list)); err != nil {
		s.Error(err)
	}
}

func never() bool { return false }

func (s *service) hang() bool {
	<-s.Context().Done()
	return false
}

func TestDocumentedExpectationsFailABrokenService(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	manual, err := os.ReadFile("../../../docs/failover.md")
	if err != nil {
		t.Fatal(err)
	}
	documented := string(regexp.MustCompile(`--expect '(.*)'`).FindSubmatch(manual)[1])
	for name, c := range map[string]struct {
		fault   func(*service)
		atStart bool
		want    string
	}{
		"healthy":                   {fault: (*service).expireSessions, want: "<nil>"},
		"not broken at all":         {fault: func(*service) {}, want: "but hit is 0"},
		"deaf for new clients":      {fault: (*service).deafenNewSessions, want: "but arrivals.failed is"},
		"frozen":                    {fault: (*service).Freeze, want: "deliveries to 4 of 4 clients had not resumed"},
		"frozen for a while":        {fault: func(s *service) { s.Freeze(); time.Sleep(5 * time.Second); s.Heal() }, want: "but silence is"},
		"refusing subscribes":       {fault: func(s *service) { s.filter(bayeux.MetaSubscribe, never) }, atStart: true, want: crowd.ChannelAdvice},
		"refusing later subscribes": {fault: func(s *service) { s.filter(bayeux.MetaSubscribe, never) }, want: "but arrivals.failed is"},
		"refusing publishes":        {fault: func(s *service) { s.filter("/chaos", never) }, atStart: true, want: "nothing was delivered"},
		"hanging publishes":         {fault: func(s *service) { s.filter("/chaos", s.hang) }, want: "but silence is"},
		"failing logins":            {fault: func(s *service) { s.filter(bayeux.MetaHandshake, never) }, want: "but arrivals.failed is"},
		"hanging logins":            {fault: func(s *service) { s.filter(bayeux.MetaHandshake, s.hang) }, want: "but arrivals.failed is"},
		"falling behind": {want: "but silence is", fault: func(s *service) {
			s.cfg.Transport = crowd.WebSocket
			s.filter("/chaos", func() bool { time.Sleep(130 * time.Millisecond); return true })
		}, atStart: true},
		"dropping messages": {want: "but missed is", fault: func(s *service) {
			var n atomic.Int32
			for _, session := range s.server.AllSessions() {
				session.AddExtension(comet.Extension{Outgoing: func(*comet.Session, *comet.Message) bool { return n.Add(1)%21 != 0 }})
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				s := newService(t, time.Millisecond)
				if c.atStart {
					c.fault(s)
				} else {
					s.at(5*time.Second, func() { c.fault(s) })
				}
				r, err := s.run()
				if err == nil {
					err = r.Verdict(s.expectations(documented))
				}
				if !strings.Contains(fmt.Sprint(err), c.want) {
					s.Errorf("got %v, want %q", err, c.want)
				}
			})
		})
	}
}

func TestAnyExpectationImpliesThatDeliveriesResume(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		s.at(11*time.Second, s.Freeze)
		r := s.mustRun()
		if with, without := r.Verdict(s.expectations("doubled=0")), r.Verdict(nil); with == nil || without != nil {
			s.Errorf("got %v with an expectation and %v without, want only the first to fail", with, without)
		}
		if audited := (Report{Resume: true, Stalled: r.Stalled, Total: r.Total}); audited.Verdict(nil) == nil {
			s.Error("the audit of durable channels passes a frozen server")
		}
		var text strings.Builder
		r.Write(&text)
		if !strings.HasPrefix(text.String(), "Deliveries to 4 of 4 clients had not resumed") || strings.Contains(text.String(), "No message was missed") {
			s.Errorf("the report does not tell of the outage:\n%s", &text)
		}
	})
}

func TestSilenceCountsAgainstItsFault(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		s.at(3*time.Second, func() { s.Swallow(); time.Sleep(6 * time.Second); s.Heal() })
		s.at(13*time.Second, func() { defer s.filter("/chaos", never)(); time.Sleep(2 * time.Second) })
		r := s.mustRun()
		s.expect(r, "silence<6.2s, silence.p50>5.8s, hit=0, missed=0, refused>9%, refused<11%")
		for want, got := range map[float64]Times{0: r.Before.Silence, 6000: r.Faults[0].Silence, 2000: r.Faults[1].Silence} {
			if got.Count != 4 || got.P50 < want-200 || got.Max > want+200 {
				s.Errorf("got %+v, want about %v ms for each of 4 clients", got, want)
			}
		}
	})
}

func TestTimeBetweenRareMessagesIsNoSilence(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		s.cfg.Rate = 0.25
		s.expect(s.mustRun(), "silence<50ms")
	})
}

func TestArrivalsAreCountedApart(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		s.at(5250*time.Millisecond, func() { defer s.filter(bayeux.MetaSubscribe, never)(); time.Sleep(2 * time.Second) })
		r := s.mustRun()
		s.expect(r, "arrivals.failed=0, arrivals.retried=4, arrivals.max>1.7s, arrivals.p50<50ms, handshakes.peak=0, hit=0, stray=0")
		if r.Total.Arrivals.Count != 40 || r.Total.Delivered != 800 || r.Faults[0].Arrivals.Retried != 4 {
			s.Errorf("got %+v, want 40 arrivals and 800 deliveries", r.Total)
		}
		time.Sleep(time.Second)
		if n := s.server.Sessions(); n != 0 {
			s.Errorf("%d sessions are left, want none", n)
		}
	})
}

// deafenNewSessions makes the server deliver nothing to the sessions that begin from now on.
func (s *service) deafenNewSessions() {
	s.server.AddSessionListener(comet.SessionListener{Added: func(session *comet.Session, _ *comet.Message) {
		session.AddExtension(comet.Extension{Outgoing: func(*comet.Session, *comet.Message) bool { return false }})
	}})
}

func TestArrivalsThatReceiveNothingFail(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		s.at(9750*time.Millisecond, s.deafenNewSessions)
		r := s.mustRun()
		// The last two arrivals come too late to be owed anything.
		s.expect(r, "arrivals.failed=18, arrivals.retried=0, arrivals.max<50ms, missed=0")
		var text strings.Builder
		r.Write(&text)
		for _, part := range []string{"18 of 40 new clients received no message", "20 of 20 new clients got in", "; 18 received no message."} {
			if !strings.Contains(text.String(), part) {
				s.Errorf("the report lacks %q:\n%s", part, &text)
			}
		}
	})
}

// With few messages, arrivals wait long, and may lose their sessions meanwhile. That fails none, and prolongs no run.
func TestArrivalsOfAQuietRunDoNotFail(t *testing.T) {
	t.Parallel()
	for _, rate := range []float64{0.02, 0.2, 1} {
		t.Run(fmt.Sprint(rate, " messages a second"), func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				s := newService(t, time.Millisecond)
				s.cfg.Rate, s.cfg.Duration = rate, time.Minute
				s.at(19900*time.Millisecond, s.expireSessions)
				began := time.Now()
				r := s.mustRun()
				if err := r.Check(s.expectations("arrivals.failed=0, arrivals.retried=0, arrivals.max<50ms")); err != nil || r.Total.Arrivals.Count != 120 {
					s.Errorf("of %d arrivals: %v", r.Total.Arrivals.Count, err)
				}
				if took := time.Since(began); took > s.cfg.Duration+3*s.cfg.Settle {
					s.Errorf("the run took %v", took)
				}
			})
		})
	}
}

// An arrival is not owed the messages that reached nobody, since the figures of the other clients already tell of those.
func TestArrivalsAreNotOwedWhatNobodyReceived(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		s.at(9750*time.Millisecond, func() {
			s.deafenNewSessions()
			for _, session := range s.server.AllSessions() {
				session.AddExtension(comet.Extension{Outgoing: func(*comet.Session, *comet.Message) bool { return false }})
			}
		})
		if got := s.mustRun().Total; got.Missed == 0 || got.Arrivals.Unserved != 0 {
			t.Errorf("%d messages were missed and %d arrivals unserved, want some and 0", got.Missed, got.Arrivals.Unserved)
		}
	})
}

// A healthy failover may lose one message, so an arrival is unserved only if it has missed two.
func TestArrivalMayMissOneMessage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		s.cfg.Rooms, s.cfg.Rate = 1, 0.2
		s.at(11250*time.Millisecond, s.deafenNewSessions)
		r := s.mustRun()
		if got := r.Total.Arrivals.Unserved; got != 0 {
			t.Errorf("%d arrivals are unserved, want 0", got)
		}
	})
}

func (s *service) expireSessions() {
	for _, session := range s.server.AllSessions() {
		session.Expire()
	}
}

// An arrival that loses its session before its first message comes back, and fails only if no session brings one.
func TestArrivalsAreJudgedAcrossTheirSessions(t *testing.T) {
	t.Parallel()
	for isDeaf, want := range map[bool]string{true: "arrivals.failed=1", false: "arrivals.failed=0"} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				s := newService(t, time.Millisecond)
				s.cfg.Arrivals = 0.1
				s.at(5*time.Second, func() {
					var sessions atomic.Int32
					s.server.AddSessionListener(comet.SessionListener{Added: func(session *comet.Session, _ *comet.Message) {
						if isDeaf || sessions.Add(1) <= 3 {
							session.AddExtension(comet.Extension{Outgoing: func(*comet.Session, *comet.Message) bool { return false }})
							time.AfterFunc(1500*time.Millisecond, session.Expire)
						}
					}})
				})
				s.expect(s.mustRun(), want+", arrivals.retried=0, hit=0")
			})
		})
	}
}

func TestInterruptedRunMeetsNoExpectation(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		ctx, interrupt := context.WithTimeout(testhook.WithHost(t.Context(), s.tool), 10*time.Second)
		defer interrupt()
		r, err := Run(ctx, s.cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Verdict(nil); err != nil {
			t.Errorf("without expectations: %v", err)
		}
		if got, want := r.Verdict(s.expectations("missed=0")), "the run was interrupted"; !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("got %v, want %q", got, want)
		}
	})
}

func TestReportBeginsWithFaultsThatNobodyNoticed(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		s.cfg.Duration = 6 * time.Second
		for _, step := range []struct {
			add  func()
			want string
		}{
			{func() {}, "The longest silence was"},
			{func() { s.at(time.Second, func() {}) }, "No client was affected by the fault. The longest"},
			{func() { s.at(2*time.Second, func() {}) }, "No client was affected by any fault. The longest"},
			{func() { s.at(3*time.Second, s.expireSessions) }, "The longest silence was"},
		} {
			step.add()
			r := s.mustRun()
			s.expect(r, "away=0")
			var text strings.Builder
			r.Write(&text)
			if !strings.HasPrefix(text.String(), step.want) {
				t.Errorf("with %d faults, the report does not begin with %q:\n%s", len(s.cfg.Plan), step.want, &text)
			}
		}
	})
}

func TestArrivalsNeedNoAccountsOfTheirOwn(t *testing.T) {
	t.Parallel()
	for number := 4; number < 10; number++ {
		c := client{run: &run{cfg: Config{Clients: 3}}, isArrival: true, number: number}
		if got := c.userNumber(); got < 1 || got > 3 {
			t.Errorf("arrival %d logs in as user %d, want 1 to 3", number, got)
		}
	}
}

func TestDistantServerIsNotLate(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, 100*time.Millisecond)
		s.expect(s.mustRun(), "late=0, missed=0, overtaken=0, latency.max<900ms")
		s.cfg.Size, s.cfg.Duration = maxBatchBytes, 5*time.Second
		if got := s.mustRun().Tool.Bottleneck; !strings.Contains(got, "publishers could not keep up") {
			s.Errorf("with messages too large for a batch, got the warning %q, want one about the publishers", got)
		}
	})
}

func TestExpectationsOfArrivalsNeedAnArrival(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		s.cfg.Arrivals, s.cfg.Duration = 0, time.Second
		r := s.mustRun()
		for _, text := range []string{"arrivals.failed=0", "arrivals.max<1s"} {
			if got, want := r.Verdict(s.expectations(text)), "no new client got in"; !strings.Contains(fmt.Sprint(got), want) {
				s.Errorf("%s: got %v, want %q", text, got, want)
			}
		}
	})
}

func TestRunWaitsForItsLastArrivals(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		s.cfg.Duration = 2 * time.Second
		s.at(1250*time.Millisecond, func() {
			s.filter(bayeux.MetaHandshake, func() bool { time.Sleep(4 * time.Second); return true })
		})
		s.expect(s.mustRun(), "arrivals.failed=0, arrivals.max>3.9s")
	})
}

func TestReportTellsOfFailedArrivals(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		s.cfg.Duration = 2 * time.Second
		s.at(1250*time.Millisecond, func() { s.filter(bayeux.MetaHandshake, never) })
		var text strings.Builder
		s.mustRun().Write(&text)
		for part, want := range map[string]bool{
			"1 of 4 new clients did not get in": true,
			"Why new clients failed":            true,
			"No client was affected":            false,
		} {
			if got := strings.Contains(text.String(), part); got != want {
				s.Errorf("contains %q: got %v, want %v in\n%s", part, got, want, &text)
			}
		}
	})
}

func TestLosingTheLastMessagesIsNoOutage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newService(t, time.Millisecond)
		s.cfg.Duration = 2 * time.Second
		s.at(1475*time.Millisecond, func() { s.filter("/chaos", never) })
		s.expect(s.mustRun(), "silence>400ms, silence<600ms")
	})
}
