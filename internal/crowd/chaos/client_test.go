package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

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
		testenv.Run(t, func(t *testing.T) {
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
	testenv.Run(t, func(t *testing.T) {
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
	testenv.Run(t, func(t *testing.T) {
		connects := 0
		c := newLoneClient(t, Kind{Transport: crowd.LongPolling, Like: LikeJavaScript}, func(m *bayeux.Message) string {
			if m.Channel == bayeux.MetaConnect {
				connects++
				if connects == 2 {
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
	testenv.Run(t, func(t *testing.T) {
		connects := 0
		c := newLoneClient(t, Kind{Transport: crowd.LongPolling, Like: LikeJavaScript}, func(m *bayeux.Message) string {
			if m.Channel == bayeux.MetaConnect {
				connects++
				if connects == 2 {
					return ""
				}
			}
			return successful(m, `,"advice":{"timeout":30000}`)
		})
		if !c.connectWithRetries() || c.handleReceived(c.Link.Receive()) || c.failure.refused || c.failure.why != "no response in time" || c.run.now() != 40*time.Second {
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
			testenv.Run(t, func(t *testing.T) {
				a := newLoneClient(t, Kind{Like: LikeJavaScript}, func(m *bayeux.Message) string { return successful(m, "") })
				a.everConnected, a.got.Top, a.failure = true, c.got, &failure{step: stepConnect, refused: true}
				a.room.Published.Store(20)
				for seq := range int64(10) {
					a.room.addPublishOutcome(seq, fateReceived)
				}
				w := a.run.tally.beginWindow("a fault", c.fault)
				a.markDisconnected(10 * time.Second)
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
		testenv.Run(t, func(t *testing.T) {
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
				c.room.addPublishOutcome(int64(seq), fate)
			}
			c.got.Add(5)
			c.run.countMissed()
			if d := c.run.tally.windowAt(0).groups[0].Deliveries; d != (Deliveries{Missed: 4, Untold: 1}) {
				t.Errorf("refused %d times: %+v", refusals, d)
			}
		})
	}
}

// A client hit by two faults counts for each, and once in the total.
func TestOneClientIsHitTwice(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a := newLoneClient(t, Kind{Like: LikeJavaScript}, func(m *bayeux.Message) string { return successful(m, "") })
		a.everConnected = true
		var after time.Duration
		for _, what := range []string{"first", "second"} {
			after += 10 * time.Second
			w := a.run.tally.beginWindow(what, after)
			w.until = after + time.Second
			a.run.tally.countHandshake(after + 2*time.Second)
			a.failure = &failure{step: stepConnect, refused: true}
			a.markDisconnected(after + 3*time.Second)
			if err := crowd.Sleep(t.Context(), after+4*time.Second-a.run.now()); err != nil || !a.connectWithRetries() {
				t.Fatal(err, a.failure)
			}
		}
		a.failure = &failure{}
		a.markDisconnected(30 * time.Second)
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

// A server refuses a connect, and closes the socket after that, as a balancer does that has no server. The client pauses
// once, and opens another: that the old one has ended is no second failure, which would make its next pause longer.
func TestSocketEndsDuringAPause(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		const why = "503::no_comet"
		f.Refuse = func(_ string, n int, m *bayeux.Message) string {
			if m.Channel == bayeux.MetaConnect && n == 1 {
				return why
			}
			return ""
		}
		f.Last = func(answer string) bool { return strings.Contains(answer, why) }
		cfg := quickConfig(f.URL)
		cfg.Transport, cfg.Duration = crowd.WebSocket, 2*time.Second
		r := mustRun(t, cfg)
		if len(r.Troubles) != 1 || r.Troubles["refused: "+why] != cfg.Clients+cfg.Publishers {
			t.Errorf("%v", r.Troubles)
		}
		if o := r.Total; o.Resumed != cfg.Clients || o.Handshakes != 0 || o.Back.Max < 1000 || o.Back.Max >= 3000 {
			t.Errorf("%+v", o)
		}
	})
}

// A balancer closes the WebSocket of a lost session after its advice to handshake.
func TestHandshakeThatCrossesACloseCostsNothing(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		f.Last = func(answer string) bool { return strings.Contains(answer, "402::") }
		c := newLoneClient(t, Kind{Like: LikeJavaScript, Transport: crowd.WebSocket}, nil)
		ctx, cancel := context.WithTimeout(testenv.Context(t), time.Minute)
		defer cancel()
		dialer, err := crowd.NewDialer(ctx, f.URL, nil, "", networkDelay)
		if err != nil {
			t.Fatal(err)
		}
		c.ctx, c.run.dialer, c.Link = ctx, dialer, nil
		c.ID, c.everConnected = "lost", true
		defer c.HangUp()
		c.failure = c.tryConnect(stepConnect)
		if !c.connectWithRetries() {
			t.Fatal(c.failure)
		}
		if handshakes, took := c.run.tally.handshakes.Load(), c.run.now(); handshakes != 1 || took >= backoffStep {
			t.Errorf("the client is back after %v, with %d handshakes; want one, and no pause", took, handshakes)
		}
	})
}

// What comes during a pause is not late.
func TestFramesComeDuringAPause(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		subscribers := map[string]bool{}
		f.Refuse = func(session string, n int, m *bayeux.Message) string {
			switch {
			case m.Channel == bayeux.MetaSubscribe:
				subscribers[session] = true
			case m.Channel == bayeux.MetaConnect && n == 1 && subscribers[session]:
				return "500::later"
			}
			return ""
		}
		cfg := quickConfig(f.URL)
		cfg.Transport, cfg.Duration, cfg.Settle = crowd.WebSocket, time.Second, 300*time.Millisecond // the pause is longer
		r := mustRun(t, cfg)
		if o := r.Total; o.Hit != cfg.Clients || o.Delivered != int64(o.Published*cfg.Clients/cfg.Rooms) {
			t.Errorf("%+v", o)
		}
		checkMillis(t, "most messages", r.Total.Latency.P90, 0)
	})
}

// A returning client counts as back even if the server holds its first connect, as Faye's does.
func TestWhoIsBackIsHeld(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		var mu sync.Mutex
		connects := map[string]int{}
		f.Request = func(r *http.Request) {
			body, err := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(body))
			if err != nil || !bytes.Contains(body, []byte(bayeux.MetaConnect)) {
				return
			}
			from, _, _ := net.SplitHostPort(r.RemoteAddr)
			mu.Lock()
			connects[from]++
			n := connects[from]
			mu.Unlock()
			switch {
			case n > 4:
				<-r.Context().Done()
			case n == 4:
				panic(http.ErrAbortHandler)
			}
		}
		cfg := quickConfig(f.URL)
		cfg.Transport, cfg.Clients, cfg.Rooms, cfg.Publishers, cfg.Grace = crowd.LongPolling, 4, 1, 1, 3*time.Second
		r := mustRun(t, cfg)
		if o := r.Total; o.Hit != 4 || o.Away != 0 || o.Resumed != 4 {
			t.Errorf("%+v", o)
		}
		checkMillis(t, "the last", r.Total.Back.Max, time.Second)
	})
}

// Replies to publishes are counted on a WebSocket even during a pause. Replies to unknown messages are ignored.
func TestRepliesToPublishes(t *testing.T) {
	reply := func(id, why string) string {
		return fmt.Sprintf(`{"channel":"/x","id":%q,"successful":%v,"error":%q},`, id, why == "", why)
	}
	frame := "[" + reply("p0x0", "") + reply("p0x1", "403::denied") + reply("p0x2", string(bayeux.ErrorCometLost)) + reply("p0x3", "403::denied") + reply("p0x4", "403::denied") +
		reply("p1x0", "403::denied") + reply("p-1x0", "403::denied") + reply("7", "403::denied") + `{"channel":"/meta/connect","successful":true,"advice":{"interval":70}}]`
	for name, take := range map[string]func(*client, *[]byte) error{
		"while it waits": func(c *client, text *[]byte) error {
			_, err := c.Handle(text, nil)
			return err
		},
		"during a pause": func(c *client, text *[]byte) error {
			c.Link = &socket{text: text, closed: make(chan struct{})}
			defer c.HangUp()
			return c.Pause(c.ctx, time.Second)
		},
	} {
		testenv.Run(t, func(t *testing.T) {
			c := newLoneClient(t, Kind{Transport: crowd.WebSocket, Like: LikeJavaScript}, nil)
			c.room.Published.Store(4)
			c.room.addPublishOutcome(3, fateReceived)
			text := crowd.NewBuffer()
			*text = append(*text, frame...)
			if err := take(c, text); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			c.run.stray.Add(5)
			c.run.recordLag(time.Millisecond)
			var r Report
			c.run.finishReport(&r, time.Second)
			if o := r.Total; o.Published != 4 || o.Refused != 1 || o.Unknown != 1 || r.Contradicted != 1 || r.Refused["403::denied"] != 2 || len(r.Refused) != 1 {
				t.Errorf("%s: %+v, %d contradicted, %v", name, o, r.Contradicted, r.Refused)
			}
			if r.Stray != 5 || r.Tool.Lag.Count != 1 || c.Advice.Interval != 70*time.Millisecond {
				t.Errorf("%s: %d stray, %+v, %+v", name, r.Stray, r.Tool, c.Advice)
			}
		})
	}
}

// socket is a duplex link on which one frame comes.
type socket struct {
	pollLink
	text   *[]byte
	closed chan struct{}
}

func (s *socket) Duplex() bool { return true }
func (s *socket) Close()       { close(s.closed) }

func (s *socket) Receive() (text *[]byte, err error) {
	text, s.text = s.text, nil
	if text != nil {
		return text, nil
	}
	<-s.closed
	return nil, errors.New("closed")
}
