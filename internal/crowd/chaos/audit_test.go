package chaos

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// startDurableComet starts a comet with durable channels, and returns a run against it.
func startDurableComet(t *testing.T, pattern string) (*comet.Server, *memstore.Log, Config) {
	t.Helper()
	log, cfg := memstore.New(), comet.DefaultConfig()
	cfg.Name, cfg.DurableChannels, cfg.Store = "keeping", []string{pattern}, log.Conn()
	server, err := comet.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ln := testenv.Listen(t)
	var serving sync.WaitGroup
	serving.Go(func() { server.Serve(testenv.Context(t), ln) })
	t.Cleanup(serving.Wait)
	testenv.Until(t, time.Minute, "the store", func() bool { span, err := server.StoreStatus(); return err == nil && span.End > 0 })
	run := quickConfig("http://" + ln.Addr().String() + "/cometd")
	run.Resume, run.Ack, run.Grace = true, Half, time.Minute
	return server, log, run
}

func TestResumeCatchesUp(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, log, cfg := startDurableComet(t, "/chaos/**")
		// The subscribers lose their sessions before the first message, and get none until the last has been kept.
		var first sync.Once
		var hasBegun atomic.Bool
		server.AddExtension(comet.Extension{Incoming: func(m *comet.Message) bool {
			if bayeux.KindOf(m.Channel) == bayeux.Broadcast {
				first.Do(func() {
					hasBegun.Store(true)
					for _, s := range server.AllSessions() {
						if len(s.Subscriptions()) > 0 {
							s.Expire()
						}
					}
				})
			}
			return m.Channel != bayeux.MetaHandshake || !hasBegun.Load() || len(log.Records()) == 100
		}})
		r := mustRun(t, cfg)
		if o := r.Total; r.Broken() != nil || o.Hit != cfg.Clients || o.Delivered != 500 || o.CaughtUp == 0 {
			t.Errorf("%v: %+v", r.Broken(), o)
		}
		says(t, r, fmt.Sprintf("passed: each client got every confirmed message once and in the same order, and %d deliver", r.Total.CaughtUp))
	})
}

func says(t *testing.T, r *Report, want string) {
	t.Helper()
	var text, page strings.Builder
	if err := errors.Join(r.Write(&text), r.WriteHTML(&page)); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(text.String(), want) || !strings.Contains(page.String(), want) {
		t.Errorf("text or page lacks %q:\n%s", want, &text)
	}
}

func TestResumeNeedsDurableChannels(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		_, _, cfg := startDurableComet(t, "/orders/**")
		if _, err := Run(testenv.Context(t), cfg); !errors.Is(err, errNotDurable) {
			t.Error(err)
		}
	})
}

// marked adds to a message what a comet would.
func marked(message string, mark resume.Mark) string {
	m := bayeux.RawJSON(message)
	var marks resume.Marks
	marks.Add(m.Field("channel").Text(), mark)
	if mark.Gap != "" {
		m = `{"channel":"` + resume.GapChannel + `"}`
	}
	return string(m.With("ext", bayeux.RawJSON("").With(resume.Ext, marks.JSON())))
}

// Each case changes what one client, or each, gets as its fifth and sixth messages.
func TestAuditDetects(t *testing.T) {
	t.Parallel()
	at := func(m string, position uint64) string { return marked(m, resume.Mark{Position: position}) }
	for name, c := range map[string]struct {
		each bool
		send func(a, b string) []string
		want string
	}{
		"a miss":                      {false, func(_, b string) []string { return []string{at(b, 7)} }, "1 delivery was missed"},
		"a miss at all":               {true, func(a, _ string) []string { return []string{at(a, 6)} }, "4 deliveries were missed"},
		"a double":                    {false, func(a, b string) []string { return []string{at(a, 6), at(b, 7), at(a, 8)} }, "1 delivery was duplicated"},
		"disorder":                    {false, func(a, b string) []string { return []string{at(b, 6), at(a, 7)} }, "in a different order than at other clients"},
		"positions that go back":      {false, func(a, b string) []string { return []string{at(b, 7), at(a, 6)} }, "1 delivery was missed"},
		"no fault: a message resent":  {false, func(a, b string) []string { return []string{at(a, 6), at(b, 7), at(a, 6)} }, ""},
		"no fault: one order for all": {true, func(a, b string) []string { return []string{at(b, 6), at(a, 7)} }, ""},
		"a gap": {false, func(a, b string) []string {
			return []string{marked(a, resume.Mark{Position: 5, Gap: resume.Expired, After: 1}), at(a, 6), at(b, 7)}
		}, "1 gap was told (expired)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				f, fifth, chosen := crowdtest.New(t), "", ""
				f.Durable = true
				f.Deliver = func(session string, n int, m string) []string {
					chosen = cmp.Or(chosen, session)
					switch {
					case !c.each && session != chosen:
					case n == 4:
						fifth = m
						return nil
					case n == 5:
						return c.send(fifth, m)
					}
					return []string{m}
				}
				cfg := quickConfig(f.URL)
				cfg.Resume, cfg.Clients, cfg.Rooms, cfg.Rate, cfg.Grace = true, 4, 1, 20, time.Second
				r := mustRun(t, cfg)
				if err := r.Broken(); c.want == "" && err == nil {
					says(t, r, "audit of durable channels passed")
				} else if err == nil || c.want == "" || !strings.HasSuffix(err.Error(), c.want) || strings.Contains(err.Error(), ",") {
					t.Errorf("%v, want %q", err, c.want)
				} else {
					says(t, r, err.Error()[1:])
				}
			})
		})
	}
}

func TestAuditOfNothingFails(t *testing.T) {
	if (&Report{Resume: true}).Broken() == nil || (&Report{}).Broken() != nil {
		t.Error("only a run with Resume needs deliveries")
	}
}

func TestStoreTimeoutIsNoRefusal(t *testing.T) {
	c := newLoneClient(t, Kind{}, nil)
	c.room.markSent(0, 0)
	c.run.countReply(&bayeux.Message{ID: "p0x0", Error: string(bayeux.ErrorStoreTimeout)})
	if got := c.run.countPublishes(*c.run.tally.windows.Load())[0]; got != (publishCounts{published: 1, unknown: 1}) {
		t.Errorf("%+v", got)
	}
}

// A refused message is due to no client, so the run ends without waiting for it.
func TestAuditDoesNotWaitForARefusedMessage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		f.Durable = true
		f.Refuse = func(_ string, n int, m *bayeux.Message) string {
			if strings.HasPrefix(m.Channel, "/chaos/") && n == 2 {
				return "403::publish_denied"
			}
			return ""
		}
		cfg := quickConfig(f.URL)
		cfg.Resume, cfg.Clients, cfg.Rooms, cfg.Rate, cfg.Grace = true, 4, 1, 20, time.Minute
		began := time.Now()
		r := mustRun(t, cfg)
		if took := time.Since(began); took >= cfg.Grace {
			t.Errorf("the run took %v, want less than its grace of %v", took, cfg.Grace)
		}
		if err := r.Broken(); err != nil || r.Total.Refused != 1 {
			t.Errorf("got the error %v and %d refusals, want no error and 1", err, r.Total.Refused)
		}
	})
}

func TestOrderOfArrival(t *testing.T) {
	c, want := newLoneClient(t, Kind{}, nil), []int64{0, 4, 2, 1, 5, 9, 7, 3}
	c.audit = &clientAudit{}
	for _, seq := range want {
		c.got.Add(seq)
		c.run.auditDelivery(c, seq)
	}
	if got := slices.Collect(c.arrivalOrder()); !slices.Equal(got, want) {
		t.Errorf("%v", got)
	}
}
