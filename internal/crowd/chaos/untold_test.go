package chaos

import (
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// runWithDrop runs two clients, one on each transport, with a message each second. If drops is set, the server withholds the
// message of second 2 from both. Unless endAt is 0, it ends their sessions then.
func runWithDrop(t *testing.T, drops bool, endAt, duration time.Duration) *Report {
	t.Helper()
	server := crowdtest.New(t)
	server.Advice = `{"reconnect":"retry","interval":0,"timeout":600000}`
	var hasEnded atomic.Bool
	server.Deliver = func(_ string, n int, message string) []string {
		if drops && n == 2 && !hasEnded.Load() {
			return nil
		}
		return []string{message}
	}
	cfg := quickConfig(server.URL)
	cfg.Clients, cfg.Rooms, cfg.Publishers, cfg.Rate, cfg.Duration = 2, 1, 1, 1, duration
	if endAt > 0 {
		cfg.Plan = []Planned{{At: endAt, Act: act(func() {
			hasEnded.Store(true)
			server.Forget(func(subscription string, _ int) bool { return subscription != "" })
		})}}
	}
	return mustRun(t, cfg)
}

func TestUntoldCountsWhatAServerDrops(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		drops           bool
		endAt, duration time.Duration
		want            int64
	}{
		"nothing is dropped":                   {false, 0, 5 * time.Second, 0},
		"the session outlasts the run":         {true, 0, 5 * time.Second, 2},
		"the session ends at once":             {true, 2500 * time.Millisecond, 8 * time.Second, 0},
		"the session ends just before 30 s":    {true, 31500 * time.Millisecond, 36 * time.Second, 0},
		"the session ends just after the 30 s": {true, 32500 * time.Millisecond, 36 * time.Second, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				got := runWithDrop(t, test.drops, test.endAt, test.duration).Total
				if got.Untold != test.want || (got.Missed >= 2) != test.drops {
					t.Errorf("got %+v, want %d untold, and misses only if the server drops", got.Deliveries, test.want)
				}
			})
		})
	}
}

func TestReportsShowUntold(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		r := runWithDrop(t, true, 0, 5*time.Second)
		says(t, r, "2 missed deliveries were untold")
		if text, err := json.Marshal(r.Total); err != nil || !strings.Contains(string(text), `"untold":2`) {
			t.Errorf("got %s and the error %v, want 2 untold", text, err)
		}
		e, err := ParseExpectation("untold=0")
		if err != nil {
			t.Fatal(err)
		}
		const want = "expected untold=0, but untold is 2"
		if got := r.Verdict([]Expectation{e}); got == nil || got.Error() != want {
			t.Errorf("got %v, want %s", got, want)
		}
	})
}

func TestWhichMissesAreUntold(t *testing.T) {
	t.Parallel()
	breakConnection := func(c *client) {
		c.failure = &failure{why: "EOF"}
		c.markDisconnected(c.run.now())
	}
	// The client has subscribed at 1.5 s and missed the messages of seconds 0 to 3. Each case begins at 3.5 s.
	for name, test := range map[string]struct {
		fate uint32
		then func(c *client)
		want int64
	}{
		"those after the subscribe": {fateConfirmed, func(*client) {}, 2},
		"unconfirmed":               {fateReceived, func(*client) {}, 0},
		"a line that nobody got":    {fateConfirmed, func(c *client) { c.run.cfg.PublishWith = "cat" }, 0},
		"a line that another got":   {fateConfirmed | fateReceived, func(c *client) { c.run.cfg.PublishWith = "cat" }, 2},
		"the client stays away":     {fateConfirmed, func(c *client) { breakConnection(c); time.Sleep(time.Minute) }, 0},
		"it returns to its session": {fateConfirmed, func(c *client) { breakConnection(c); c.markConnected(c.run.now()) }, 2},
		"it retries for a minute, and handshakes": {fateConfirmed, func(c *client) {
			breakConnection(c)
			time.Sleep(time.Minute)
			c.tryConnect(stepHandshake)
			c.markConnected(c.run.now())
		}, 0},
		"a gap":      {fateConfirmed, func(c *client) { c.got.Add(3); c.noteGap(resume.Gap{}) }, 0},
		"a late gap": {fateConfirmed, func(c *client) { time.Sleep(time.Minute); c.noteGap(resume.Gap{}) }, 0},
		"a late gap that is about later messages": {fateConfirmed, func(c *client) {
			c.got.Add(3)
			time.Sleep(time.Minute)
			c.noteGap(resume.Gap{})
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				c := newLoneClient(t, Kind{Transport: crowd.LongPolling}, func(m *bayeux.Message) string { return successful(m, "") })
				c.run.gaps = map[string]int{}
				time.Sleep(1500 * time.Millisecond)
				if failed := c.tryConnect(stepHandshake); failed != nil {
					t.Fatal(failed)
				}
				c.everConnected = true
				time.Sleep(2 * time.Second)
				for seq := range int64(4) {
					c.room.markSent(seq, c.room.dueAt(seq))
					c.room.addPublishOutcome(seq, test.fate)
				}
				test.then(c)
				c.run.countMissed()
				if got := c.run.tally.windowAt(0).groups[0].Deliveries; got.Untold != test.want || got.Missed == 0 {
					t.Errorf("got %+v, want misses of which %d are untold", got, test.want)
				}
			})
		})
	}
}

func TestShortSessionsLeaveNoPeriods(t *testing.T) {
	t.Parallel()
	var c client
	for range 1000 {
		c.untold.open(c.noticedAt)
		c.noticedAt += tellWithin
		c.noteSessionEnd()
	}
	if got := len(c.untold.closed); got != 0 {
		t.Errorf("got %d periods, want none", got)
	}
}

func TestReportedGapTellsAResumingClient(t *testing.T) {
	t.Parallel()
	for name, reportsGap := range map[string]bool{"with a gap": true, "in silence": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				server := crowdtest.New(t)
				server.Durable = true
				server.Deliver = func(_ string, n int, message string) []string {
					switch {
					case n != 4:
						return []string{message}
					case reportsGap:
						return []string{marked(message, resume.Mark{Position: 5, Gap: resume.Expired, After: 1})}
					}
					return nil
				}
				cfg := quickConfig(server.URL)
				cfg.Resume, cfg.Clients, cfg.Rooms, cfg.Rate, cfg.Grace = true, 2, 1, 20, time.Second
				if got := mustRun(t, cfg).Total; got.Missed != 2 || (got.Untold == 0) != reportsGap {
					t.Errorf("got %+v, want 2 misses, which are untold only without a gap", got.Deliveries)
				}
			})
		})
	}
}
