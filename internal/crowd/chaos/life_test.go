package chaos

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
)

// pollLink is a link over long-polling on which a test answers; "" is no answer at all.
type pollLink struct {
	crowd.Link
	answer   func(m *bayeux.Message) string
	deadline time.Time
	text     string
}

func (p *pollLink) Duplex() bool                          { return false }
func (p *pollLink) SetDeadline(t time.Time)               { p.deadline = t }
func (p *pollLink) Close()                                {}
func (p *pollLink) ForSending(context.Context) crowd.Link { return p }

func (p *pollLink) Send(request []byte) error {
	all, err := bayeux.Parse(request)
	if err != nil {
		return err
	}
	p.text = p.answer(&all[0])
	return nil
}

func (p *pollLink) Receive() (*[]byte, error) {
	if p.text == "" {
		<-time.After(time.Until(p.deadline))
		return nil, os.ErrDeadlineExceeded
	}
	text := crowd.NewBuffer()
	*text = append(*text, p.text...)
	return text, nil
}

// successful is a reply with more fields, each behind a comma.
func successful(m *bayeux.Message, more string) string {
	return fmt.Sprintf(`[{"channel":%q,"id":%q,"clientId":"s","successful":true%s}]`, m.Channel, m.ID, more)
}

// newLoneClient is a client of a run with a room in which a message is due each second. It has not come in yet.
func newLoneClient(t *testing.T, kind Kind, answer func(m *bayeux.Message) string) *client {
	to := &room{Room: crowd.Room{Channel: "/x"}, step: time.Second, fates: make([]atomic.Uint32, 100)}
	r := &run{
		begin: time.Now(), ctx: t.Context(), connectSlots: make(chan struct{}, 1), rooms: []*room{to}, marks: crowd.NewMarks(crowd.NewRunName(), 100),
		tally: newTally([]Kind{kind}, time.Second, time.Hour), failures: map[string]int{}, refused: map[string]int{},
	}
	r.tally.markStart(0)
	c := &client{run: r, ctx: t.Context(), room: to}
	c.Init(c, kind.sessionOptions())
	c.Link = &pollLink{answer: answer}
	r.clients = []*client{c}
	return c
}

// With the ack extension each connect tells the batch that came last.
func TestAckExtension(t *testing.T) {
	for _, c := range []struct {
		asks   bool
		server string // what its reply to the handshake has
		want   []string
	}{
		{true, `,"ext":{"ack":true}`, []string{"0", "7", "8", "9"}},
		{true, `,"ext":{"ack":{"enabled":true}}`, []string{"0", "7", "8", "9"}},
		{true, `,"ext":{"ack":false}`, []string{"", "", "", ""}},
		{true, "", []string{"", "", "", ""}},
		{false, `,"ext":{"ack":true}`, []string{"", "", "", ""}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []string
			a := newLoneClient(t, Kind{Transport: crowd.LongPolling, Like: LikeJavaScript, Ack: c.asks}, func(m *bayeux.Message) string {
				switch m.Channel {
				case bayeux.MetaHandshake:
					if asked := m.ExtField("ack") == "true"; asked != c.asks {
						t.Errorf("it asks for the extension: %v, want %v", asked, c.asks)
					}
					return successful(m, c.server)
				case bayeux.MetaConnect:
					got = append(got, string(m.ExtField("ack")))
					return successful(m, fmt.Sprintf(`,"ext":{"ack":%d}`, 6+len(got)))
				}
				return successful(m, "")
			})
			if !a.connectWithRetries() || !a.handleReceived(a.Link.Receive()) || !a.handleReceived(a.Link.Receive()) {
				t.Error(a.failure)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%v, %s: %q, want %q", c.asks, c.server, got, c.want)
			}
		})
	}
}

// A pause is the client's backoff plus the advised interval. A success resets the backoff.
func TestPausesBetweenConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ok, busy = `,"advice":{"reconnect":"retry"}`, `[{"channel":"/meta/connect","successful":false,"error":"500::busy"%s}]`
		refusals := map[int]string{2: fmt.Sprintf(busy, `,"advice":{"reconnect":"retry","interval":2000}`), 3: fmt.Sprintf(busy, ""), 5: fmt.Sprintf(busy, "")}
		var at []time.Duration
		begin := time.Now()
		c := newLoneClient(t, Kind{Transport: crowd.LongPolling, Like: LikeJavaScript}, func(m *bayeux.Message) string {
			if m.Channel != bayeux.MetaConnect {
				return successful(m, ok)
			}
			at = append(at, time.Since(begin))
			if why, refused := refusals[len(at)]; refused {
				return why
			}
			return successful(m, ok)
		})
		for range 3 {
			if !c.connectWithRetries() {
				t.Fatal(c.failure)
			}
			c.handleReceived(c.Link.Receive())
		}
		const s = time.Second
		if want := []time.Duration{0, 0, 3 * s, 7 * s, 7 * s, 8 * s, 8 * s, 8 * s}; !slices.Equal(at, want) {
			t.Errorf("connects at %v, want %v", at, want)
		}
		// It was away twice, and is one client.
		g := c.run.tally.windowAt(0).groups[0]
		if back := g.back.percentiles(); g.hit != 1 || g.resumed != 2 || back.Count != 2 || int(back.P50/100) != 10 || int(back.Max/100) != 70 {
			t.Errorf("%+v, %+v", g, back)
		}
	})
}

// A client that the server disconnects stays away, and is counted.
func TestTheServerEndsASession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		connects := 0
		c := newLoneClient(t, Kind{Transport: crowd.LongPolling, Like: LikeJavaScript}, func(m *bayeux.Message) string {
			if m.Channel == bayeux.MetaConnect {
				if connects++; connects == 2 {
					return `[{"channel":"/meta/disconnect","successful":true}]`
				}
			}
			return successful(m, "")
		})
		if !c.connectWithRetries() || c.handleReceived(c.Link.Receive()) || c.connectWithRetries() {
			t.Errorf("it goes on: %v", c.failure)
		}
		var report Report
		c.run.finishReport(&report, time.Second)
		if o := report.Total; c.run.remainingClients() != 0 || o.Hit != 1 || o.Away != 1 || o.Back.Count != 0 || report.Troubles["gave up: the server has ended the session"] != 1 {
			t.Errorf("%d alive, %+v, %v", c.run.remainingClients(), o, report.Troubles)
		}
	})
}

// A connect times out after the advised timeout plus the client's own allowance.
func TestNoAnswerInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		connects := 0
		c := newLoneClient(t, Kind{Transport: crowd.LongPolling, Like: LikeJavaScript}, func(m *bayeux.Message) string {
			if m.Channel == bayeux.MetaConnect {
				if connects++; connects == 2 {
					return ""
				}
			}
			return successful(m, `,"advice":{"timeout":30000}`)
		})
		if !c.connectWithRetries() || c.handleReceived(c.Link.Receive()) || c.failure.refused || c.failure.why != "no answer in time" || c.run.now() != 40*time.Second {
			t.Errorf("after %v: %+v", c.run.now(), c.failure)
		}
	})
}

// A client is away from when it was cut off: that is when a message was due that others got, but not before the fault.
func TestSinceWhenAClientIsAway(t *testing.T) {
	for name, c := range map[string]struct {
		got   int64 // messages 0 to 9 were taken; it got so many
		fault time.Duration
		want  time.Duration
	}{
		"cut off before the fault":          {3, 5 * time.Second, 7 * time.Second},
		"cut off after the fault":           {6, 5 * time.Second, 6 * time.Second},
		"there was nothing that it missed":  {10, 5 * time.Second, 2 * time.Second},
		"the fault was after it was missed": {3, 9500 * time.Millisecond, 2500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newLoneClient(t, Kind{Like: LikeJavaScript}, func(m *bayeux.Message) string { return successful(m, "") })
				a.everConnected, a.got.Top, a.failure = true, c.got, &failure{step: stepConnect, refused: true}
				a.room.Published.Store(20)
				for seq := range int64(10) {
					a.room.addFate(seq, fateReceived)
				}
				w := a.run.tally.beginWindow("a fault", c.fault)
				a.markAway(10 * time.Second)
				if err := crowd.Sleep(t.Context(), 11*time.Second); err != nil || !a.connectWithRetries() { // which it does after a second
					t.Fatal(err, a.failure)
				}
				if back := w.groups[0].back.percentiles(); w.groups[0].hit != 1 || back.Count != 1 || int(back.Max/100+0.5) != int(c.want/(100*time.Millisecond)) {
					t.Errorf("%d hit, %+v, want %v", w.groups[0].hit, back, c.want)
				}
			})
		})
	}
}

// A client misses the accepted messages that were due since its first subscribe, even a refused one. Messages with an
// unknown fate do not count.
func TestWhatAClientMisses(t *testing.T) {
	for _, refusals := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			left := refusals
			c := newLoneClient(t, Kind{Transport: crowd.LongPolling, Like: LikeJavaScript}, func(m *bayeux.Message) string {
				if m.Channel == bayeux.MetaSubscribe && left > 0 {
					left--
					return `[{"channel":"/meta/subscribe","successful":false,"error":"500::later"}]`
				}
				return successful(m, "")
			})
			c.startDelay = 2500 * time.Millisecond // it comes in when three messages have been published
			if !c.connectWithRetries() || !c.subscribed {
				t.Fatal(c.failure)
			}
			c.room.Published.Store(10)
			for seq, fate := range []uint32{fateReceived, fateReceived, fateReceived, fateReceived, fateConfirmed, fateReceived, fateRefused, 0, fateReceived, fateReceived} {
				c.room.addFate(int64(seq), fate)
			}
			c.got.Add(5)
			c.run.countMissed()
			if d := c.run.tally.windowAt(0).groups[0].Deliveries; d != (Deliveries{Missed: 4}) {
				t.Errorf("refused %d times: %+v", refusals, d)
			}
		})
	}
}

// A client hit by two faults counts for each, and once in the total.
func TestOneClientIsHitTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newLoneClient(t, Kind{Like: LikeJavaScript}, func(m *bayeux.Message) string { return successful(m, "") })
		a.everConnected = true
		var after time.Duration
		for _, what := range []string{"first", "second"} {
			after += 10 * time.Second
			w := a.run.tally.beginWindow(what, after)
			w.until = after + time.Second
			a.run.tally.countHandshake(after + 2*time.Second)
			a.failure = &failure{step: stepConnect, refused: true}
			a.markAway(after + 3*time.Second)
			if err := crowd.Sleep(t.Context(), after+4*time.Second-a.run.now()); err != nil || !a.connectWithRetries() {
				t.Fatal(err, a.failure)
			}
		}
		a.failure = &failure{}
		a.markAway(30 * time.Second)
		var r Report
		a.run.finishReport(&r, time.Minute)
		if r.Total.Hit != 1 || r.Total.Away != 1 || r.Total.Back.Count != 2 || r.Total.Handshakes != 2 || r.Total.HandshakePeak != 1 || r.Before.Hit != 0 || len(r.Faults) != 2 {
			t.Fatalf("%+v", r)
		}
		for i, f := range r.Faults {
			if at := float64(10 * (i + 1)); f.Hit != 1 || f.Away != i || f.Handshakes != 1 || f.At != at || f.Until != at+1 {
				t.Errorf("%+v", f)
			}
		}
	})
}
