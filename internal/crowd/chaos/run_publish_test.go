package chaos

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// slowAct is an act that takes some time.
type slowAct time.Duration

func (a slowAct) String() string { return "taking" }
func (a slowAct) Do(ctx context.Context, begun func(string)) error {
	begun("taking")
	if crowd.Sleep(ctx, time.Duration(a)) != nil {
		return errors.New("ended early")
	}
	return nil
}

// A fault repeats on schedule, or at once if the last one overran.
func TestWhenFaultsHappen(t *testing.T) {
	type happened struct {
		at, until time.Duration
		err       string
	}
	const s = time.Second
	for name, c := range map[string]struct {
		plan Planned
		want []happened
	}{
		"once":                    {Planned{At: 2 * s, Act: slowAct(s)}, []happened{{2 * s, 3 * s, ""}}},
		"again and again":         {Planned{At: 2 * s, Every: 3 * s, Act: slowAct(s)}, []happened{{2 * s, 3 * s, ""}, {5 * s, 6 * s, ""}, {8 * s, 9 * s, ""}}},
		"longer than the pause":   {Planned{At: s, Every: 2 * s, Act: slowAct(4 * s)}, []happened{{s, 5 * s, ""}, {5 * s, 9 * s, ""}, {9 * s, 10 * s, "ended early"}}},
		"never, the run was over": {Planned{At: 20 * s, Act: slowAct(s)}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				r := newLoneClient(t, Kind{}, nil).run
				ctx, cancel := context.WithTimeout(t.Context(), 10*s)
				defer cancel()
				r.runFault(ctx, 0, c.plan)
				var got []happened
				for _, w := range (*r.tally.windows.Load())[1:] {
					got = append(got, happened{w.at, w.until, w.err})
				}
				if !slices.Equal(got, c.want) {
					t.Errorf("%v, want %v", got, c.want)
				}
			})
		})
	}
}

// After publishing, the run waits for absent clients, messages in transit, and messages delayed by a fault.
func TestAwaitQuiet(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		change func(*client)
		want   time.Duration
	}{
		"nobody is away":       {func(*client) {}, 2 * s},
		"one is away":          {func(a *client) { a.run.tally.addConnected(-1, 0) }, 30 * s},
		"one is gone for good": {func(a *client) { a.run.tally.addConnected(-1, 0); a.run.countLostClient(a, &failure{}) }, 2 * s},
		"one comes back": {func(a *client) {
			a.run.tally.addConnected(-1, 0)
			time.AfterFunc(9*s, func() { a.run.tally.addConnected(1, 9*s) })
		}, 9 * s},
		"something comes": {func(a *client) {
			time.AfterFunc(1500*time.Millisecond, func() { a.run.tally.countDelivery(0, 0, a.run.now(), func(*Deliveries) {}) })
		}, 3500 * time.Millisecond},
		"after a fault": {func(a *client) { a.run.tally.beginWindow("x", -6*s).until = 0 }, 6 * s},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				a := newLoneClient(t, Kind{}, nil)
				a.run.cfg.Settle = 2 * s
				a.everConnected, a.run.connecting.clients = true, 1
				a.run.tally.addConnected(1, 0)
				c.change(a)
				done := make(chan struct{})
				close(done)
				a.run.awaitQuiet(30*s, func() {}, done, a.run.hasUndelivered)
				if took := a.run.now(); took < c.want || took > c.want+100*time.Millisecond {
					t.Errorf("%v, want %v", took, c.want)
				}
			})
		})
	}
}

// An interrupted run shortens the grace period, but still waits long enough for a correct report.
func TestGraceAfterAnInterruption(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		const s = time.Second
		a := newLoneClient(t, Kind{}, nil) // which is away
		a.everConnected, a.run.connecting.clients = true, 1
		a.run.cfg = Config{Rate: 1, Duration: time.Hour, Grace: time.Hour}
		ctx, cancel := context.WithTimeout(t.Context(), 5*s)
		defer cancel()
		report := a.run.newReport()
		if end := a.run.publishWithFaults(ctx, report); end != 5*s || a.run.now() != 15*s || !report.Interrupted {
			t.Errorf("interrupted: %v, after %v; the report is there after %v", report.Interrupted, end, a.run.now())
		}
	})
}

// Publishers still busy after the grace period are stopped, and their last messages get a moment to arrive.
func TestPublishersThatAreNotDone(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a := newLoneClient(t, Kind{}, nil)
		a.run.cfg.Settle = 2 * time.Second
		a.run.tally.addConnected(1, 0)
		done := make(chan struct{})
		a.run.awaitQuiet(30*time.Second, func() { close(done) }, done, a.run.hasUndelivered)
		if took := a.run.now(); took < 32*time.Second || took > 32100*time.Millisecond {
			t.Errorf("%v", took)
		}
	})
}

// failing is a link on which every publish is answered with an HTTP status.
type failing struct {
	publishLink
	status int
}

func (f *failing) Receive() (*[]byte, error) { return nil, crowd.StatusError(f.status) }

// Some statuses say that the server has not taken a message. After others nobody can know.
func TestWhatAStatusSaysOfAMessage(t *testing.T) {
	for status, want := range map[int]publishCounts{
		400: {published: 1, refused: 1}, 413: {published: 1, refused: 1}, 503: {published: 1, refused: 1},
		500: {published: 1, unknown: 1}, 502: {published: 1, unknown: 1}, 504: {published: 1, unknown: 1},
	} {
		r := newLoneClient(t, Kind{}, nil).run
		p := &publisher{run: r}
		if p.sendBatch("s", &failing{status: status}, []crowd.Message{{To: &r.rooms[0].Room, Seq: 0}}) != 1 {
			t.Errorf("%d: it is sent again", status)
		}
		if got := r.countPublishes(*r.tally.windows.Load())[0]; got != want || len(r.refused) != want.refused {
			t.Errorf("%d: %+v, %v; want %+v", status, got, r.refused, want)
		}
		if n := r.tally.points[0].published.Load(); n != 1 {
			t.Errorf("%d: %d on the time axis", status, n)
		}
	}
}

// The messages of all rooms are due one after the other, as far apart as the rate says.
func TestMessagesAreSpread(t *testing.T) {
	r := newLoneClient(t, Kind{}, nil).run
	r.cfg.Rate, r.cfg.Duration = 10, time.Second
	r.rooms = nil
	for range 2 {
		p := &publisher{run: r, rooms: []*room{{}, {}}}
		r.publishers, r.rooms = append(r.publishers, p), append(r.rooms, p.rooms...)
	}
	const begin = time.Minute
	r.scheduleMessages(begin)
	due := map[time.Duration]bool{}
	for _, to := range r.rooms {
		for seq := range int64(2) {
			due[to.dueAt(seq)] = true
		}
	}
	for i := range 8 {
		if at := begin + time.Duration(i)*100*time.Millisecond; !due[at] {
			t.Errorf("nothing is due at %v, but at %v", at, due)
		}
	}
	for i, p := range r.publishers {
		if p.first != begin+time.Duration(i)*100*time.Millisecond || p.step != 200*time.Millisecond {
			t.Errorf("publisher %d begins at %v, and goes on each %v", i, p.first, p.step)
		}
	}
}

// Resending a message that the server has accepted would be reported as the server's duplicate.
func TestSessionEndsWithinABatch(t *testing.T) {
	t.Parallel()
	r := newLoneClient(t, Kind{}, nil).run
	to := &r.rooms[0].Room
	link := &publishLink{answer: func(id string) string {
		if id == "p0x0" {
			return `[{"channel":"/room","id":"p0x0","successful":true}]`
		}
		return `[{"channel":"/room","id":"` + id + `","successful":false,"error":"402::session_unknown"}]`
	}}
	p := &publisher{run: r}
	sent := p.sendBatch("s", link, []crowd.Message{{To: to, Seq: 0}, {To: to, Seq: 1}, {To: to, Seq: 2}})
	if published := to.Published.Load(); sent != 1 || published != 1 {
		t.Errorf("%d messages count as sent and %d as published, want 1 and 1", sent, published)
	}
}
