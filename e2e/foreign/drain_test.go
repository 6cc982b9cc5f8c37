//go:build e2e

package foreign

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// chatter is a client that publishes to itself all the time: what its server took must
// come back to it, since it was queued for it.
type chatter struct {
	*peer.Client
	publisher *delivery.Publisher
	reader    *delivery.Reader
}

// often is how often a chatter publishes, as a rule.
const often = 50 * time.Millisecond

// startChatter has the i-th client publish. The publisher does not wait for replies, so the outcomes are the client's to tell.
func startChatter(t *testing.T, c *peer.Client, i int, pause time.Duration) *chatter {
	channel := fmt.Sprintf("/self/%d", i)
	reader := c.Reader(channel)
	reader.AllowAnyOrder() // CometD's servers deliver with the replies to both connects and publishes.
	return &chatter{Client: c, reader: reader, publisher: delivery.Start(t, delivery.Config{
		Name: channel, Pause: pause, Readers: []*delivery.Reader{reader},
		Publish: func(m delivery.Message) error {
			c.Publish(channel, m.String(), fmt.Sprint(m.N))
			return nil
		},
	})}
}

// check stops the chatter, and waits until what its server took has come back, once. A publish without a session
// (402) was not taken; one that waits for a connection when the client moves is dropped by
// the client itself, without a word; one that was taken while it moved, at a server that
// it had left or where it had not subscribed yet, does not come back. Nothing else may go
// wrong.
func (c *chatter) check(t *testing.T) (refused, dropped, missed int) {
	t.Helper()
	c.publisher.Stop()
	sent := c.publisher.Series()
	c.reader.Await(t, sent)
	taken := delivery.Series{By: sent.By}
	for _, n := range sent.Confirmed[:len(sent.Confirmed)-1] { // The last one has come, but its reply may still be on its way.
		switch e, isTold := c.Outcome(fmt.Sprint(n)); {
		case !isTold, c.hasExpiredInPool(n):
			dropped++
		case e.OK:
			taken.Confirmed = append(taken.Confirmed, n)
		default:
			refused++
			if !strings.HasPrefix(e.Error, "402:") {
				t.Errorf("%s: publish %d: %s", c.Name, n, e.Error)
			}
		}
	}
	var v delivery.Verdict
	proc.Until(t, proc.Patience, c.Name+" has what was not published during a move", func() error {
		v = c.reader.Judge(taken)
		// The verdict would excuse whatever is missed between two sessions, even if it was queued before the move.
		for _, m := range v.Missed {
			if e, _ := c.Outcome(fmt.Sprint(m.N)); !c.moved(e.At) {
				return fmt.Errorf("publish %d, which was taken at %d, has not come", m.N, e.At)
			}
		}
		return nil
	})
	if len(v.Duplicated) > 0 {
		t.Error(v.Err())
	}
	return refused, dropped, len(v.Missed)
}

// hasExpiredInPool reports whether Jetty's client gave a publish to a pooled connection just as its own idle timeout of 30 s closed that.
// Unlike a publish that hangs, such a one fails at once.
func (c *chatter) hasExpiredInPool(n int) bool {
	outcome, _ := c.Outcome(fmt.Sprint(n))
	if !strings.Contains(outcome.Error, "Idle timeout expired") {
		return false
	}
	before, _ := c.Outcome(fmt.Sprint(n - 1))
	return before.OK && outcome.At-before.At < time.Second.Milliseconds()
}

// moved reports whether the client was between two servers when a publish was acknowledged, at a time in milliseconds. A move
// lasts from the failed connect that demands a handshake to the subscription that follows it. Publishes use connections of
// their own, so their replies may be slightly out of order with both.
func (c *chatter) moved(at int64) bool {
	reordering := testenv.Bound(100 * time.Millisecond).Milliseconds()
	from := int64(0)
	for _, e := range c.All() {
		switch {
		case e.Event == "broken":
			from = e.At - reordering
		case e.Event == "subscribed" && from > 0:
			if from <= at && at <= e.At+reordering {
				return true
			}
			from = 0
		}
	}
	return false
}

// A fleet that knows nothing of it is restarted server by server, with its clients moved
// by the balancer. No request fails, and nothing that was queued for a session is lost.
func TestRollingRestart(t *testing.T) {
	proc.Repeats(t, "the drain of TestFleet")
	each(t, rollingRestart)
}

func rollingRestart(t *testing.T, kind string) {
	t.Helper()
	servers := servers(t, kind, 3, "--timeout", "2000")
	var urls []string
	for _, s := range servers {
		urls = append(urls, s.URL)
	}
	c := cloud.New(t)
	b := c.StaticBalancer("balancer", urls, "--drain-time", "20s")
	all := clients(t, b.URL(), "45", 6)
	if kind == peer.JavaServer {
		all = append(all, javaClients(t, b.URL(), len(all), 2)...)
	}
	chatters := make([]*chatter, len(all))
	for i, c := range all {
		chatters[i] = startChatter(t, c, i, often)
	}
	for i, s := range servers {
		began := time.Now()
		drain(t, b, "drain", s.URL, "--wait")
		t.Logf("%s was empty after %v", s.Name, time.Since(began).Round(time.Millisecond))
		s.Kill() // nobody is there
		servers[i] = peer.StartServer(t, kind, s.Name, strings.TrimPrefix(s.URL, "http://"))
		servers[i].WarmUp()
		drain(t, b, "undrain", s.URL)
		b.Takes(s.URL)
	}
	moves := 0
	for _, c := range chatters {
		refused, dropped, missed := c.check(t)
		moved := c.Times("handshake") - 1
		// What is published during a handshake goes before the subscription: ten are half a second.
		if moves += moved; float64(missed) > testenv.Ratio(10)*float64(moved) {
			t.Errorf("%s: %d publishes were missed in %d moves", c.Name, missed, moved)
		}
		t.Logf("%s: %d publishes, of which %d were refused, %d dropped and %d missed while it moved; %d handshakes",
			c.Name, c.publisher.Sent(), refused, dropped, missed, c.Times("handshake"))
	}
	if moves < len(all) {
		t.Errorf("%d clients moved %d times", len(all), moves)
	}
}

// drain runs a command against the balancer's admin.
func drain(t *testing.T, b *cloud.Balancer, command, comet string, flags ...string) {
	t.Helper()
	p := proc.Start(t, proc.Spec{
		Name: command, Path: proc.Program(t, "balancer"),
		Args: append(append([]string{command}, flags...), "--admin", b.Admin, comet),
	})
	if status := p.Wait(proc.Patience); status != 0 {
		t.Fatalf("%s %s: status %d: %s", command, comet, status, p.Log())
	}
}
