//go:build e2e && bounds && full

package chaos

import (
	"errors"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/chaos"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A fault happens to clients of the libraries and to those of the program at the same time: each of these is back when its
// model is, and by as many handshakes.
func TestBackLikeTheLibrariesBound(t *testing.T) {
	all := []*library{{like: chaos.LikeJavaScript, project: peer.JavaScript()}, {like: chaos.LikeJava, project: "java-client"}, {like: chaos.LikeFaye, project: "faye"}}
	for _, l := range all {
		l.host = peer.StartHost(t, l.project, "")
	}
	t.Run("the server starts anew", func(t *testing.T) {
		t.Parallel()
		c := cloud.New(t)
		comet := c.Comet("comet")
		beside(t, all, comet.URL(), comet.Process, func() {}, func() { c.Comet("comet", "--listen", comet.Listen) })
	})
	t.Run("another server is there behind a balancer", func(t *testing.T) {
		t.Parallel()
		c := cloud.New(t)
		comet, front := c.Comet("comet-1"), c.Balancer("balancer")
		beside(t, all, front.URL(), comet.Process, func() {
			c.Comet("comet-2")
			front.Takes("comet-2")
		}, func() {})
	})
}

// beside has clients of both kinds at a server, and kills it.
func beside(t *testing.T, all []*library, url string, server *proc.Process, before, after func()) {
	t.Helper()
	models := map[chaos.Kind]*peer.Client{}
	for _, l := range all {
		for _, transport := range []crowd.Transport{crowd.WebSocket, crowd.LongPolling} {
			m := l.host.Open(t, peer.Options{Project: l.project, URL: url, Transport: string(transport), Defaults: true})
			m.Subscribe("/models")
			models[chaos.Kind{Transport: transport, Cookies: true, Like: l.like}] = m
		}
	}
	for _, m := range models {
		back(t, m, time.Time{})
	}
	kill, now := killing(t, server)
	r := begin(t, url, "--clients", "6", "--rooms", "1", "--publishers", "1", "--rate", "10", "--like", "mixed",
		"--duration", faultTime.String(), "--at", "100ms "+kill)
	r.entered(t)
	before()
	began := time.Now()
	now()
	server.Wait(patience)
	after()
	o := r.report(t).Total
	if len(o.Groups) != len(models) || o.Handshakes != len(models)+1 {
		t.Errorf("%d handshakes by one client of each of %d kinds, and a publisher", o.Handshakes, len(o.Groups))
	}
	for _, g := range o.Groups {
		m := models[g.Kind]
		took, handshakes := back(t, m, began)
		imitated := time.Duration(g.Back.Max * float64(time.Millisecond))
		t.Logf("%s, %s: back after %v, its model after %v", g.Like, g.Transport, imitated.Round(time.Millisecond), took)
		if g.Hit != 1 || g.Back.Count != 1 || handshakes != 1 {
			t.Errorf("%s, %s: hit %d times, back %d times; its model made %d handshakes", g.Like, g.Transport, g.Hit, g.Back.Count, handshakes)
		}
		if apart := (imitated - took).Abs(); apart > testenv.Bound(700*time.Millisecond) {
			t.Errorf("%s, %s: %v apart", g.Like, g.Transport, apart)
		}
	}
}

// library is a library of others, whose clients are the models.
type library struct {
	like    chaos.Like
	project string // its directory under testdata/clients
	host    *peer.Host
}

// back waits until a client is connected and subscribed since a moment. It returns how long that took from when its
// connection broke, and by how many handshakes. A pause that Faye's client causes by chance is left out.
func back(t *testing.T, m *peer.Client, since time.Time) (took time.Duration, handshakes int) {
	t.Helper()
	proc.Until(t, patience, "a client is connected and subscribed", func() error {
		events := m.All()
		var broke, connected, subscribed int64
		var pause time.Duration
		handshakes = 0
		for i, e := range events {
			switch {
			case e.At < since.UnixMilli():
			case e.Event == "broken" && broke == 0:
				broke = e.At
			case peer.ClosedItself(events[:i+1]):
				pause = peer.FayeRetry
			case e.Event == "handshake":
				handshakes++
			case e.Event == "connected":
				connected = e.At
			case e.Event == "subscribed" && e.OK:
				subscribed = e.At
			}
		}
		if connected == 0 || subscribed == 0 {
			return errors.New("not yet")
		}
		took = time.Duration(max(connected, subscribed)-broke)*time.Millisecond - pause
		return nil
	})
	return took, handshakes
}
