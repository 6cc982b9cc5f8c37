//go:build e2e && bounds

package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/chaos"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/testenv"
)

// A fault happens to clients of the libraries and to those of the program at the same time: each of these is back when its
// model is, and by as many handshakes.
func TestBackLikeTheLibrariesBound(t *testing.T) {
	all := []*library{{like: chaos.LikeJavaScript, project: "node8"}, {like: chaos.LikeJava, project: "java-client"}, {like: chaos.LikeFaye, project: "faye"}}
	for _, l := range all {
		l.start(t)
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
	models := map[chaos.Kind]*model{}
	for _, l := range all {
		for _, transport := range []crowd.Transport{crowd.WebSocket, crowd.LongPolling} {
			models[chaos.Kind{Transport: transport, Cookies: true, Like: l.like}] = l.open(t, url, transport)
		}
	}
	for _, m := range models {
		m.back(t, time.Time{})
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
		took, handshakes := m.back(t, began)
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

// library is a library of others, in a process with many clients.
type library struct {
	like    chaos.Like
	project string // its directory under testdata/clients
	*proc.Process

	mu     sync.Mutex
	models map[string]*model // by their names there; guarded by mu
}

// start skips the test where the library cannot be run.
func (l *library) start(t *testing.T) {
	t.Helper()
	nobody := httptest.NewServer(nil)
	defer nobody.Close()
	there := false
	t.Run("needs "+l.project, func(t *testing.T) {
		// Whoever is started has its packages installed.
		peer.Start(t, peer.Options{Project: l.project, URL: nobody.URL, Transport: peer.LongPolling})
		there = true
	})
	if !there {
		t.SkipNow()
	}
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	s := proc.Spec{Name: l.project, Dir: filepath.Join(root, "testdata", "clients", l.project), OnLine: l.line, Path: "node", Args: []string{"client.js", "--many"}}
	if l.like == chaos.LikeJava {
		s.Path, s.Args = "java", []string{"-Xmx64m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-jar", "target/java-client.jar", "--many"}
	}
	l.models = map[string]*model{}
	l.Process = proc.Start(t, s)
	if l.like == chaos.LikeJava {
		l.warmUp(t)
	}
}

// warmUp has a JVM load its classes with a comet of its own: beside other work, that can take longer than the 5 s for which
// CometD's client waits for a WebSocket.
func (l *library) warmUp(t *testing.T) {
	t.Helper()
	url := cloud.New(t).Comet("warm-up").URL()
	for _, transport := range []crowd.Transport{crowd.LongPolling, crowd.WebSocket} {
		l.open(t, url, transport).back(t, time.Time{})
	}
}

// line gives an event to its client.
func (l *library) line(text string) {
	var e struct {
		Tab string `json:"tab"`
		peer.Event
	}
	if json.Unmarshal([]byte(text), &e) != nil {
		return
	}
	l.mu.Lock()
	m := l.models[e.Tab]
	l.mu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.events = append(m.events, e.Event)
}

// model is a client of a library, with its default options.
type model struct {
	mu     sync.Mutex
	events []peer.Event // guarded by mu
}

// open starts a client, which subscribes after each handshake.
func (l *library) open(t *testing.T, url string, transport crowd.Transport) *model {
	t.Helper()
	m, name := &model{}, fmt.Sprintf("%s at %s", transport, url)
	l.mu.Lock()
	l.models[name] = m
	l.mu.Unlock()
	for _, line := range []string{
		fmt.Sprintf(`{"tab":%q,"cmd":"open","url":%q,"transport":%q,"defaults":true}`, name, url, transport),
		fmt.Sprintf(`{"tab":%q,"cmd":"subscribe","channel":"/models"}`, name),
	} {
		if err := l.Send(line); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// back waits until a client is connected and subscribed since a moment. It returns how long that took from when its
// connection broke, and by how many handshakes. A pause that Faye's client causes by chance is left out.
func (m *model) back(t *testing.T, since time.Time) (took time.Duration, handshakes int) {
	t.Helper()
	proc.Until(t, patience, "a client is connected and subscribed", func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		var broke, connected, subscribed int64
		var pause time.Duration
		handshakes = 0
		for i, e := range m.events {
			switch {
			case e.At < since.UnixMilli():
			case e.Event == "broken" && broke == 0:
				broke = e.At
			case peer.ClosedItself(m.events[:i+1]):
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
