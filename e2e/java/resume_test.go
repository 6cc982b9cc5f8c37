//go:build e2e

package java

import (
	"flag"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var resumeVariant = flag.String("variant", peer.JavaResume, "the profile of testdata/clients/java-resume for TestResume")

// With the extension in comet/java, a reader of CometD's Java client gets each message once and in order, or is told of
// a gap. Each case has a client for each transport, with and without acknowledgements.
func TestResume(t *testing.T) {
	t.Parallel()
	runResumeCases(t, *resumeVariant)
}

func TestResumeWithOtherVersions(t *testing.T) {
	proc.Repeats(t, "TestResume")
	t.Parallel()
	for _, variant := range peer.OtherJavaResume {
		t.Run(variant, func(t *testing.T) { runResumeCases(t, variant) })
	}
}

func runResumeCases(t *testing.T, variant string) {
	h := peer.StartJavaHost(t, variant)
	group := proc.NewGroup(t, 3)
	group.Run("outage and kills", func(t *testing.T) { outageAndKills(t, h) })
	group.Run("tokens expire", func(t *testing.T) { tokensExpire(t, h) })
	group.Run("restore", func(t *testing.T) { gapAfterRestore(t, h) })
	group.Run("beginnings", func(t *testing.T) { beginnings(t, h) })
	group.Run("refusal and sender", func(t *testing.T) { refusalAndSender(t, h) })
	group.Run("backlog", func(t *testing.T) { largeBacklog(t, h) })
	group.Wait()
}

// overlapping are two subscriptions whose readers both get the messages of /orders/eu.
var overlapping = []string{"/orders/eu", "/orders/*"}

// underTraffic calls faults while messages flow, and demands that overlapping readers get all of them.
func underTraffic(s *durableSite, all []*peer.Client, faults func()) {
	for _, name := range overlapping {
		readAll(all, name, peer.Reading{})
	}
	stop := s.flow()
	faults()
	stop()
	s.publish("/orders/eu")
	for _, name := range overlapping {
		mustBeTold(s.t, all, name, s.owedTo(name)...)
	}
}

// throughNewSessions calls fault, and waits until each client has a new session and has caught up in it.
func throughNewSessions(s *durableSite, all []*peer.Client, fault func()) {
	var marks []int
	for _, c := range all {
		marks = append(marks, c.Mark())
	}
	fault()
	for i, c := range all {
		c.Handshaken(proc.Patience, marks[i])
	}
	newest := s.publish("/orders/eu")
	for _, c := range all {
		awaitTold(s.t, c, "/orders/eu", newest.String())
	}
}

func outageAndKills(t *testing.T, h peer.JavaHost) {
	s, addr := newDurableSite(t), testenv.Addr(t)
	startComet := func(name string) *cloud.Comet {
		return s.Comet(name, slices.Concat(s.flags, []string{"--listen", addr, "--timeout", "2s", "--max-interval", "3s"})...)
	}
	m := startComet("first")
	link := cut.New(t, s.StaticBalancer("balancer", []string{"http://" + addr}).Listen)
	all := s.openClients(h, "http://"+link.Addr()+cloud.Path, time.Hour)
	underTraffic(s, all, func() {
		throughNewSessions(s, all, func() {
			link.Interrupt(cut.Down)
			testenv.Until(t, proc.Patience, "the sessions expire", func() bool { return m.Sessions() == 0 })
			s.publish("/orders/eu")
			link.Restore()
		})
		throughNewSessions(s, all, func() {
			m.Kill()
			s.publish("/orders/eu")
			m = startComet("second")
		})
		throughNewSessions(s, all, func() {
			m.Stop(proc.Patience)
			s.publish("/orders/eu")
			startComet("third")
		})
	})
}

func tokensExpire(t *testing.T, h peer.JavaHost) {
	s := newDurableSite(t)
	all := s.openClients(h, s.comet.URL(), 5*time.Second)
	underTraffic(s, all, func() {
		for range 2 {
			throughNewSessions(s, all, func() {})
		}
	})
}

// gapAfterRestore keeps the sessions, so the gap comes as a message, and not in the reply to a subscribe.
func gapAfterRestore(t *testing.T, h peer.JavaHost) {
	s, file := newDurableSite(t), filepath.Join(t.TempDir(), "backup")
	all := s.openClients(h, s.comet.URL(), time.Hour)
	for _, name := range overlapping {
		readAll(all, name, peer.Reading{})
	}
	s.publish("/orders/eu")
	s.runOnStore("store-backup", s.store, file)
	s.publish("/orders/eu")
	want := s.owedTo("/orders/eu")
	for _, name := range overlapping {
		mustBeTold(t, all, name, want...)
	}

	s.runOnStore("store-restore", "--replace", s.store, file)
	want = append(want, "gap expired")
	for _, name := range overlapping {
		mustBeTold(t, all, name, want...)
	}
	want = append(want, s.publish("/orders/eu").String())
	for _, name := range overlapping {
		mustBeTold(t, all, name, want...)
	}
	for _, c := range all {
		if n := c.Times("handshake"); n != 1 {
			t.Errorf("%s made %d handshakes, want 1", c.Name, n)
		}
	}
}

// beginnings gives each client overlapping readers that begin at different places.
func beginnings(t *testing.T, h peer.JavaHost) {
	s := newDurableSite(t)
	var stored []publication
	for _, channel := range []string{"/orders/eu", "/orders/eu", "/orders/us", "/orders/eu", "/orders/asia", "/orders/eu"} {
		stored = append(stored, s.publish(channel))
	}
	all := s.openClients(h, s.comet.URL(), time.Hour)
	readAll(all, "/orders/eu", peer.Reading{Last: 3})
	readAll(all, "/orders/*", peer.Reading{After: stored[2].position})
	readAll(all, "/orders/us", peer.Reading{})
	readAll(all, "/orders/asia", peer.Reading{After: 1})
	s.publish("/orders/eu")
	inUS := s.publish("/orders/us")
	inAsia := s.publish("/orders/asia")

	mustBeTold(t, all, "/orders/eu", s.owedTo("/orders/eu")[1:]...)
	mustBeTold(t, all, "/orders/*", s.owedTo("/orders/*")[3:]...)
	mustBeTold(t, all, "/orders/us", inUS.String())
	mustBeTold(t, all, "/orders/asia", "gap expired", inAsia.String())
}

// refusalAndSender shows that a refusal harms neither a durable nor a plain subscription of the same client.
func refusalAndSender(t *testing.T, h peer.JavaHost) {
	s := newDurableSite(t)
	all := s.openClients(h, s.comet.URL(), time.Hour)
	for _, c := range all {
		c.Read("/forbidden", peer.Reading{})
	}
	readAll(all, "/orders/eu", peer.Reading{})
	readAll(all, "/plain/news", peer.Reading{})
	mustBeTold(t, all, "/plain/news", s.publish("/plain/news").String())

	all[0].Publish("/orders/eu", `"hello"`, "hello")
	for _, c := range all {
		if e := c.Message(proc.Patience, 0, "/orders/eu", `"hello"`); e.Sender != "ann" || e.Position == 0 {
			t.Errorf("%s got %+v, want the sender ann and a position", c.Name, e)
		}
	}
	mustBeTold(t, all, "/forbidden", "refused 403:denied_by_not_granting:subscribe_denied")
}

// largeBacklog is larger than what the transports of CometD's client accept at once by default.
func largeBacklog(t *testing.T, h peer.JavaHost) {
	const messages = 300
	s := newDurableSite(t)
	start := s.publish("/orders/eu").position
	writer := h.Open(t, peer.JavaOptions{URL: s.comet.URL(), Transport: peer.WebSocket, Secret: tokenSecret, TokenLifetime: time.Hour})
	writer.Connected(proc.Patience, 0)
	for i := range messages {
		writer.Publish("/orders/eu", `"`+strings.Repeat("x", 4<<10)+`"`, strconv.Itoa(i))
		if e := writer.Published(proc.Patience, strconv.Itoa(i)); !e.OK {
			t.Fatalf("publish %d: %s", i, e.Error)
		}
	}
	for _, c := range s.openClients(h, s.comet.URL(), time.Hour) {
		c.Read("/orders/eu", peer.Reading{After: start, Count: messages})
		testenv.Until(t, proc.Patience, c.Name+" catches up", func() bool { return c.Times("counted") > 0 })
		if breaks, gaps := c.Times("broken"), c.Times("gap"); breaks+gaps > 0 {
			t.Errorf("%s had %d broken connections and %d gaps, want none", c.Name, breaks, gaps)
		}
	}
}
