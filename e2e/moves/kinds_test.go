//go:build e2e

package moves

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// hosts are processes that have clients of one project each, or pages. Where the host is nil, each client has a
// process of its own.
type hosts map[string]*peer.Host

// page is the host that has a browser.
const page = "page"

// TestEveryClient has a client of each library, in Node, in Java and in a page, go through the same.
func TestEveryClient(t *testing.T) {
	all := hosts{}
	for _, project := range []string{peer.JavaScript(), "java-client", "faye"} {
		all[project] = peer.StartHost(t, project, "")
	}
	if !testenv.Race { // it is dear, and nothing else runs there than without the race detector
		all[page] = peer.StartBrowser(t)
	}
	moveClients(t, all)
}

// moveClients takes a client of each host through every scenario.
func moveClients(t *testing.T, all hosts) {
	group := proc.NewGroup(t, 2)
	group.Run("outlives its CometD server", func(t *testing.T) { outlivesServer(t, all) }) // It waits longest.
	group.Run("outlives its comet", func(t *testing.T) { outlivesComet(t, all) })
	group.Run("finds its session at a comet", func(t *testing.T) { findsComet(t, all) })
	group.Run("at CometD servers", func(t *testing.T) {
		urls := startServers(t)
		t.Run("finds its session", func(t *testing.T) { findsServer(t, all, urls) })
		t.Run("finds its learnt session", func(t *testing.T) { findsServer(t, all, urls, "--learn-sessions", "1000") })
	})
	group.Wait()
}

// enter brings one of each to a URL, and waits until it has subscribed to the news over its WebSocket.
func (h hosts) enter(t *testing.T, url string) []*peer.Client {
	t.Helper()
	var all []*peer.Client
	for _, project := range slices.Sorted(maps.Keys(h)) {
		o := peer.Options{Project: project, Transport: peer.WebSocket, URL: url, Defaults: true}
		host := h[project]
		switch {
		case host == nil:
			all = append(all, peer.Start(t, o))
		case project != page:
			all = append(all, host.Open(t, o))
		default:
			o.Project = peer.JavaScript()
			c := host.Open(t, o)
			c.Name = "a page with " + c.Name
			all = append(all, c)
		}
	}
	for _, c := range all {
		c.Subscribe(news)
	}
	for _, c := range all {
		c.Connected(proc.Patience, 0)
		c.Subscribed(proc.Patience, 0, news)
		usesWebSocket(t, c)
	}
	return all
}

// usesWebSocket waits until a client does. Faye's client begins each session over HTTP, and changes when its socket is open.
func usesWebSocket(t *testing.T, c *peer.Client) {
	t.Helper()
	proc.Until(t, proc.Patience, c.Name+" uses its WebSocket", func() error {
		if got := c.Transport(); got != peer.WebSocket {
			return errors.New(got)
		}
		return nil
	})
}

// hears waits until a client hears itself. What it publishes while it has no session may be lost without a word.
func hears(t *testing.T, c *peer.Client, what string) {
	t.Helper()
	const patience = 50 // looks
	mark, looks, ref := c.Mark(), 0, ""
	proc.Until(t, proc.Patience, c.Name+" hears itself "+what, func() error {
		if outcome, known := c.Outcome(ref); looks%patience == 0 || (known && !outcome.OK) {
			ref, looks = fmt.Sprintf("%s %s %d", c.Name, what, c.Mark()), 0
			c.Publish(news, strconv.Quote(ref), ref)
		}
		looks++
		for _, e := range c.All()[mark:] {
			if e.Event == "message" && strings.HasPrefix(string(e.Data), `"`+c.Name+" "+what) {
				return nil
			}
		}
		return still{c, mark, time.Now()}
	})
}

// outlive takes the only server from clients when there is another, and wants them to go on there. They must learn of the loss from the
// advice to handshake, and not from a closed WebSocket, after which they would pause.
func outlive(t *testing.T, all []*peer.Client, how string, end func()) {
	t.Helper()
	before, at := marks(all), time.Now()
	end()
	for _, c := range all {
		again := c.Handshaken(proc.Patience, before[c])
		c.Subscribed(proc.Patience, before[c], news)
		took := time.UnixMilli(again.At).Sub(at).Round(time.Millisecond)
		t.Logf("%s had a session again %v after its server was %s", c.Name, took, how)
		hears(t, c, how)
		if why := closed(c, before[c]); why != "" {
			t.Errorf("the connect of %s got no reply when its server was %s (%s):%s", c.Name, how, why, story(c, before[c], at))
		}
		usesWebSocket(t, c)
	}
}

// closedAsOutdated is how many WebSockets a balancer has closed so that a new session gets the client's present login.
func closedAsOutdated(b *cloud.Balancer) int {
	return int(b.Counter("halley_balancer_tunnels_closed_total", `reason="outdated"`))
}

// A socket goes from comet to comet, whichever way these end. If it breaks then, its client finds the last of them, also
// if it has a cookie of the first, which is there again.
func outlivesComet(t *testing.T, h hosts) {
	t.Helper()
	s := open(t, 1)
	all := h.enter(t, "http://"+s.door.Addr()+cloud.Path)
	for i, way := range []struct {
		how string
		end func(*cloud.Comet)
	}{
		{"killed", func(m *cloud.Comet) { m.Kill() }},
		{"told to leave", func(m *cloud.Comet) { m.Signal(syscall.SIGTERM) }},
		{"drained", func(m *cloud.Comet) { drain(t, s.front, m.Name) }},
	} {
		s.add(1)
		s.covered()
		outlive(t, all, way.how, func() { way.end(s.comets[i]) })
		if way.how == "told to leave" {
			s.comets[i].Wait(proc.Patience)
		}
		s.comets[i].Kill()
	}
	if n := closedAsOutdated(s.front); n != 0 {
		t.Errorf("%d WebSockets were closed as outdated, want none among comets", n)
	}
	s.again(0)
	found(t, s.door, all)
}

func drain(t *testing.T, b *cloud.Balancer, comet string) {
	t.Helper()
	res, err := http.Post("http://"+b.Admin+"/comets/"+comet+"/drain", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		t.Fatalf("drain %s: %s", comet, res.Status)
	}
}

// quiet is for how long a client must have said nothing but connects, if the balancer cannot read what its server
// answers.
const quiet = 10 * time.Second

// Among CometD servers, each new session begins on a new WebSocket.
func outlivesServer(t *testing.T, h hosts) {
	t.Helper()
	first, addr := peer.StartServer(t, peer.JavaServer, "first", "127.0.0.1:0"), testenv.Addr(t)
	front := cloud.New(t).StartingStaticBalancer("balancer", []string{first.URL, "http://" + addr})
	front.LetsIn()
	all := h.enter(t, front.URL())
	rest := func() {
		select {
		case <-time.After(quiet):
		case <-t.Context().Done():
		}
	}
	second := peer.StartServer(t, peer.JavaServer, "second", addr)
	front.Takes(second.URL)
	rest()
	outlive(t, all, "killed", first.Kill)
	peer.StartServer(t, peer.JavaServer, "third", strings.TrimPrefix(first.URL, "http://"))
	front.Takes(first.URL)
	rest()
	outlive(t, all, "drained", func() { drain(t, front, addr) })
	// Faye's client may be polling, and opens a new WebSocket for each session anyway.
	cometdClients := slices.DeleteFunc(all, func(c *peer.Client) bool { return c.Project == "faye" })
	if got, want := closedAsOutdated(front), 2*len(cometdClients); got < want {
		t.Errorf("%d WebSockets were closed as outdated, want at least %d", got, want)
	}
}

// A client whose connection breaks while its server lives goes on with its session, on a new socket that says nothing of
// that server.
func findsComet(t *testing.T, h hosts) {
	t.Helper()
	s := open(t, 3)
	found(t, s.door, h.enter(t, "http://"+s.door.Addr()+cloud.Path))
}

// startServers returns the URLs of three CometD servers.
func startServers(t *testing.T) []string {
	t.Helper()
	var urls []string
	for i := range 3 {
		urls = append(urls, peer.StartServer(t, peer.JavaServer, fmt.Sprint("server-", i+1), "127.0.0.1:0").URL)
	}
	return urls
}

func findsServer(t *testing.T, h hosts, urls []string, flags ...string) {
	t.Helper()
	front := cloud.New(t).StaticBalancer("balancer", urls, flags...)
	for _, url := range urls {
		front.Takes(url)
	}
	door := cut.New(t, front.Listen)
	found(t, door, h.enter(t, "http://"+door.Addr()+cloud.Path))
}

// found cuts all connections, and wants clients to go on with their sessions.
func found(t *testing.T, door *cut.Proxy, all []*peer.Client) {
	t.Helper()
	before, at := marks(all), time.Now()
	door.Cut()
	for _, c := range all {
		hears(t, c, "after the cut")
		t.Logf("%s heard itself again within %v", c.Name, time.Since(at).Round(time.Millisecond))
		for _, e := range c.All()[before[c]:] {
			if e.Event == "handshake" || strings.HasPrefix(e.Error, "402:") {
				t.Errorf("%s has lost its session when its connection was cut:%s", c.Name, story(c, before[c], at))
				break
			}
		}
	}
}
