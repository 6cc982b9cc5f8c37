//go:build e2e

package resume

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Node needs several turns of its loop for each compressed frame. On a busy machine, replies then time out behind messages.
var uncompressed = []string{"--ws-enable-extension-permessage-deflate=false"}

func TestClients(t *testing.T) {
	t.Parallel()
	h := startHost(t, "")
	group := proc.NewGroup(t, 2)
	group.Run("faults", func(t *testing.T) { faults(t, h, newSite(t, uncompressed, nil), "") })
	group.Run("lost answer", func(t *testing.T) { lostAnswer(t, h) })
	group.Run("gaps", func(t *testing.T) { gaps(t, h) })
	group.Run("gap in a session", func(t *testing.T) { gapInASession(t, h) })
	group.Run("replay ids", func(t *testing.T) { replayIDs(t, h) })
	group.Wait()
}

// faults takes all clients through a kill, a drain and a freeze of their comet, and a restart of the balancer. They use
// the balancer's URL unless another is given.
func faults(t *testing.T, h *peer.Host, s *site, url string, balancerFlags ...string) {
	if url == "" {
		url = s.front.URL()
	}
	all := subscribeAll(t, h, kinds(), url, "/orders/**", "/orders/eu", "/chat/*", "/quiet/kill", "/quiet/drain", "/quiet/freeze", "/quiet/restart")
	for _, transport := range []string{peer.WebSocket, peer.LongPolling} {
		all = append(all, subscribe(t, h, peer.Options{Project: jsforce, Transport: transport, URL: url}, "/orders/eu"))
	}
	plain := subscribe(t, h, peer.Options{Project: peer.JavaScript(), Transport: peer.WebSocket, URL: url}, "/orders/eu")
	l := newLedger(t, s.publishing.URL())
	l.reaches(all, "/orders/eu") // jsforce has no position until it has had a message
	busy := []string{"/orders/eu", "/orders/us/west", "/chat/lobby"}
	stop, began := l.flow(busy...), time.Now()

	for _, fault := range []struct {
		name string
		hit  func(*cloud.Comet)
	}{
		{"kill", (*cloud.Comet).Kill},
		{"drain", func(m *cloud.Comet) { drain(t, s.front, m) }},
		{"freeze", (*cloud.Comet).Freeze},
	} {
		t.Logf("%s after %.1f s", fault.name, time.Since(began).Seconds())
		victim := s.nextComet()
		newSessions(all, func() {
			fault.hit(victim)
			l.publish("/quiet/" + fault.name) // the first message of its channel
		})
		l.reaches(all, "/orders/eu")
		victim.Kill()
	}
	stop()
	l.audit(all)

	t.Logf("restart after %.1f s", time.Since(began).Seconds())
	stop = l.flow(busy...)
	s.front.Kill()
	l.publish("/quiet/restart")
	s.StartingStaticBalancer("balancer-again", s.listed, append(balancerFlags, "--listen", s.front.Listen)...)
	l.reaches(all, "/orders/eu")
	stop()
	l.audit(all)

	for i, o := range kinds() {
		if got := all[i].Transport(); got != o.Transport {
			t.Errorf("%s ends up with %s", all[i].Name, got)
		}
	}
	l.reaches([]subscriber{plain}, "/orders/eu")
	missed := without(l.confirmed["/orders/eu"], plain.numbers("/orders/eu"))
	if t.Logf("a client without halley.js missed %d of %d", len(missed), len(l.confirmed["/orders/eu"])); len(missed) == 0 {
		t.Error("the faults have tested nothing")
	}
}

func drain(t *testing.T, b *cloud.Balancer, m *cloud.Comet) {
	res, err := http.Post("http://"+b.Admin+"/comets/"+m.Listen+"/drain", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("drain %s: %s", m.Name, res.Status)
	}
}

// lostAnswer has messages vanish between balancer and client, while the comet lives.
func lostAnswer(t *testing.T, h *peer.Host) {
	s := newSite(t, []string{"--max-interval", "2m"}, nil)
	var all []subscriber
	var proxies []*cut.Proxy
	for _, o := range withReleased(t) {
		p := cut.New(t, s.front.Listen)
		o.URL, o.Resume = "http://"+p.Addr()+cloud.Path, true
		all, proxies = append(all, subscribe(t, h, o, "/orders/**", "/chat/lobby")), append(proxies, p)
	}
	for _, transport := range []string{peer.WebSocket, peer.LongPolling} {
		p := cut.New(t, s.front.Listen)
		o := peer.Options{Project: jsforce, Transport: transport, URL: "http://" + p.Addr() + cloud.Path}
		all, proxies = append(all, subscribe(t, h, o, "/orders/eu")), append(proxies, p)
	}
	l := newLedger(t, s.publishing.URL())
	l.reaches(all, "/orders/eu")
	for _, p := range proxies {
		p.FromComet(cut.Nothing())
	}
	l.publish("/orders/eu")
	l.publish("/chat/lobby")
	for i, p := range proxies {
		testenv.Until(t, proc.Patience, "an answer for "+all[i].Name+" is lost", func() bool {
			_, dropped := p.Dropped()
			return dropped > 0
		})
		p.Cut()
	}
	l.publish("/orders/eu")
	l.audit(all)
	for _, c := range all[:len(withReleased(t))] { // jsforce needs a new session
		if n := c.Times("handshake"); n != 1 {
			t.Errorf("%s made %d handshakes", c.Name, n)
		}
	}
}

// gaps restarts a comet that has a store of its own: with that store, with another, and then without durable channels.
func gaps(t *testing.T, h *peer.Host) {
	c, addr := cloud.New(t), testenv.Addr(t)
	start := func(flags ...string) *cloud.Comet {
		c.Seeds = nil
		return c.Comet("comet", append(flags, "--listen", addr, "--gossip=", "--max-interval", "2m")...)
	}
	first := []string{"--durable-channels", durableChannels, "--store-dir", t.TempDir()}
	m := start(first...)
	b := c.StaticBalancer("balancer", []string{"http://" + addr})
	all, l := subscribeAll(t, h, withReleased(t), b.URL(), "/orders/**"), newLedger(t, m.URL())
	l.reaches(all, "/orders/eu")
	m.Kill()
	m = start(first...)
	l.audit(all)

	var want []string
	for _, step := range []struct {
		gap   string
		flags []string
	}{
		{"expired", []string{"--durable-channels", durableChannels, "--store-dir", t.TempDir()}},
		{"not_durable", nil},
	} {
		m.Kill()
		m = start(step.flags...)
		want = append(want, "/orders/** "+step.gap)
		for _, s := range all {
			testenv.Until(t, proc.Patience, s.Name+" is told of a gap", func() bool { return s.Times("gap") >= len(want) })
		}
		l.reaches(all, "/orders/eu")
		l.audit(all, want...)
	}
}

// replayIDs has jsforce ask for all that is kept, and for an id that was never issued.
func replayIDs(t *testing.T, h *peer.Host) {
	m := cloud.New(t).Comet("comet", "--gossip=", "--durable-channels", durableChannels, "--store-dir", t.TempDir())
	l := newLedger(t, m.URL())
	l.publish("/orders/eu")
	l.publish("/orders/eu")
	o := peer.Options{Project: jsforce, Transport: peer.LongPolling, URL: m.URL()}
	c := h.Open(t, o)
	c.Replay("/orders/eu", -2)
	l.audit([]subscriber{{c, []string{"/orders/eu"}}})

	for _, id := range []int64{42, 1<<53 - 1} {
		c := h.Open(t, o)
		c.Replay("/orders/eu", id)
		testenv.Until(t, proc.Patience, "the subscribe is answered", func() bool { return c.Times("subscribed") > 0 })
		want := fmt.Sprintf("400::The replayId {%d} you provided was invalid.  Please provide a valid ID, "+
			"-2 to replay all events, or -1 to replay only new events.", id)
		if !slices.ContainsFunc(c.All(), func(e peer.Event) bool { return !e.OK && strings.HasSuffix(e.Error, want) }) {
			t.Errorf("id %d: %+v", id, c.All())
		}
	}
}
