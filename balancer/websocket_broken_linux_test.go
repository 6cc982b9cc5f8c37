package balancer

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// probedSocket is a WebSocket with a held connect, at a comet whose responses to probes the test chooses.
type probedSocket struct {
	scriptedSocket
	respond atomic.Pointer[http.HandlerFunc] // to everything but upgrades
	probes  atomic.Int32
}

const probedTag sticky.Tag = "comet000"

func openProbedSocket(t *testing.T, respond http.HandlerFunc) *probedSocket {
	t.Helper()
	needsFastPath(t)
	s := &probedSocket{}
	s.upgrades = make(chan net.Conn, 1)
	s.respond.Store(new(respondWithTag(probedTag)))
	server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			rawSocket(s.upgrades)(w, r)
			return
		}
		io.Copy(io.Discard, r.Body)
		s.probes.Add(1)
		(*s.respond.Load())(w, r)
	}))
	t.Cleanup(server.Close)
	cfg := quickConfig()
	cfg.CheckInterval = time.Hour // only probes find out what has become of the comet
	s.testBalancer = runBalancer(t, cfg, gossipOf(&fakeComet{name: "a", tag: probedTag, addr: server.Listener.Addr().String()}))
	s.until("the comet is healthy", func() bool { return s.fleet.Snapshot().NumAccepting() == 1 })
	s.openWithConnect()
	s.respond.Store(&respond)
	s.probes.Store(0)
	return s
}

func (s *probedSocket) openWithConnect() {
	s.t.Helper()
	s.open("")
	s.sendToComet(connectBody("2", sticky.NewClientID(probedTag)))
}

func respondWithTag(tag sticky.Tag) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `[{"id":"1","channel":"/meta/connect","successful":false,"ext":{%q:%q}}]`, sticky.ExtTag, tag)
	}
}

func respondWithStatus(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

func closeWithoutResponse(w http.ResponseWriter, _ *http.Request) {
	conn, _ := hijack(w)
	conn.Close()
}

func resetWithoutResponse(w http.ResponseWriter, _ *http.Request) {
	conn, _ := hijack(w)
	resetConn(conn)
}

// Only the publish gets a reply. The client repeats its connect on a new WebSocket, and so keeps its session.
func TestBrokenConnectionKeepsTheSession(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	var wasReset atomic.Bool
	for name, respond := range map[string]http.HandlerFunc{
		"the same comet responds":        respondWithTag(probedTag),
		"a server without tags responds": respondWithTag(""),
		"the server has only WebSockets": respondWithStatus(http.StatusBadRequest),
		"the server is frozen":           func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"the probe is broken too": func(w http.ResponseWriter, r *http.Request) {
			if !wasReset.Swap(true) {
				resetWithoutResponse(w, r)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openProbedSocket(t, respond)
			s.sendToComet(publishBody("3", "any"))
			s.sendToComet(`[{"id":"4","channel":"/meta/subscribe","clientId":"any","subscription":"/a"}]`)
			resetConn(s.comet)
			s.expectFrame("3 502::comet_lost")
			s.expectFrame("close 1012")
			if n := s.scrape("tunnels_closed_total", "reason=broken"); n != 1 {
				t.Errorf("%v WebSockets were counted as broken, want 1", n)
			}
			if n := s.scrape("tunnels_moved_total"); n != 0 {
				t.Errorf("%v moves were counted, want 0", n)
			}
			s.openWithConnect()
		})
	}
}

func TestDeadCometThatAcceptsConnectionsLosesTheSession(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	for name, respond := range map[string]http.HandlerFunc{
		"it is being killed":    resetWithoutResponse,
		"behind a TCP proxy":    closeWithoutResponse,
		"behind an HTTP proxy":  respondWithStatus(http.StatusBadGateway),
		"it has just restarted": respondWithTag("comet001"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openProbedSocket(t, respond)
			s.sendToComet(publishBody("3", "any"))
			s.comet.Close()
			s.expectFrame("3 502::comet_lost", "2 402::session_unknown")
			s.handshakeAtNext()
		})
	}
}

// Some servers close their WebSockets with 1000 when they stop.
func TestListedServerThatResetsConnectionsLosesTheSession(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(net.Conn){
		"without a close frame": func(c net.Conn) { c.Close() },
		"with 1000":             func(c net.Conn) { c.Write(wsframe.CloseFrame(wsframe.Normal)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			needsFastPath(t)
			s := &scriptedSocket{upgrades: make(chan net.Conn, 1)}
			a := newFakeComet(t, "a", rawSocket(s.upgrades))
			s.testBalancer = startWithComets(t, quickConfig(), a)
			s.open("")
			s.sendToComet(connectBody("2", "lost"))
			var isDead atomic.Bool
			isDead.Store(true)
			a.resetWhile(&isDead)
			end(s.comet)
			s.expectFrame("2 402::session_unknown")
			s.expectClosedAsOutdated()
		})
	}
}

// A server like CometD has no tags and compresses its messages. Its connection breaks first, and then it is killed.
func TestBrokenConnectionToAListedServer(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	for _, isSecure := range []bool{false, true} {
		s := &scriptedSocket{upgrades: make(chan net.Conn, 1)}
		handler := upgradeWith("Sec-WebSocket-Extensions: permessage-deflate; client_no_context_takeover", s.upgrades)
		cfg, newSecure := secureComets(t)
		server := newFakeComet(t, "plain", handler)
		if isSecure {
			server = newSecure("secure", handler)
		}
		cfg.Comets = []string{server.url()}
		s.testBalancer = runBalancer(t, cfg, nil)
		for _, want := range []string{"close 1012", "2 402::session_unknown"} {
			s.open("Sec-WebSocket-Extensions: permessage-deflate\r\n")
			s.sendToComet(connectBody("2", "session"))
			if want != "close 1012" {
				server.kill()
			}
			s.comet.Close()
			s.expectFrame(want)
		}
	}
}

func TestWebSocketsOfADeadCometShareOneProbe(t *testing.T) {
	t.Parallel()
	s := openProbedSocket(t, closeWithoutResponse)
	sockets := []scriptedSocket{s.scriptedSocket}
	for range 50 {
		s.openWithConnect()
		sockets = append(sockets, s.scriptedSocket)
	}
	for _, one := range sockets {
		one.comet.Close()
	}
	for _, one := range sockets {
		one.expectFrame("2 402::session_unknown")
	}
	if n := s.probes.Load(); n > 3 {
		t.Errorf("the comet got %d requests, want at most the three attempts of one probe", n)
	}
}

// What the client sends during a probe reaches no comet, and gets its reply after the messages that the comet took.
func TestMessageDuringAProbeIsAnsweredAfterIt(t *testing.T) {
	t.Parallel()
	proceed := make(chan struct{})
	s := openProbedSocket(t, func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-proceed:
		case <-r.Context().Done():
		}
		closeWithoutResponse(w, r)
	})
	s.comet.Close()
	s.until("the comet is probed", func() bool { return s.probes.Load() > 0 })
	s.client.Write(clientFrame(publishBody("3", "any")))
	close(proceed)
	s.expectFrame("2 402::session_unknown")
	s.expectFrame("3 402::session_unknown")
}

// Jetty and Tomcat close a WebSocket with 1001 when it is idle, and also when they stop.
func TestGoingAwayKeepsTheSessionOnlyAtAServerThatWorks(t *testing.T) {
	t.Parallel()
	const lost = "2 402::session_unknown"
	for name, c := range map[string]struct {
		respond       http.HandlerFunc
		want          string
		needsRealTime bool
	}{
		"it works":                      {respond: respondWithTag(""), want: "close 1001"},
		"it is unavailable":             {respond: respondWithStatus(http.StatusServiceUnavailable), want: lost},
		"its application is undeployed": {respond: respondWithStatus(http.StatusNotFound), want: lost},
		"it is one of Halley's comets":  {respond: respondWithTag(probedTag), want: lost},
		"it has paused its connector":   {respond: func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, want: lost, needsRealTime: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			needsFastPath(t)
			if c.needsRealTime {
				testenv.NeedRealTime(t)
			}
			s := &scriptedSocket{upgrades: make(chan net.Conn, 1)}
			var hasClosed atomic.Bool
			server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				io.Copy(io.Discard, r.Body)
				switch {
				case r.Header.Get("Upgrade") != "":
					rawSocket(s.upgrades)(w, r)
				case hasClosed.Load():
					c.respond(w, r)
				default:
					respondWithTag("")(w, r)
				}
			}))
			t.Cleanup(server.Close)
			cfg := quickConfig()
			cfg.CheckInterval = time.Hour // only the probe finds out what has become of the server
			cfg.Comets = []string{"http://" + server.Listener.Addr().String()}
			s.testBalancer = runBalancer(t, cfg, nil)
			s.until("the server is healthy", func() bool { return s.fleet.Snapshot().NumAccepting() == 1 })
			s.open("")
			s.sendToComet(connectBody("2", "session"))
			hasClosed.Store(true)
			s.comet.Write(wsframe.CloseFrame(wsframe.GoingAway))
			s.expectFrame(c.want)
		})
	}
}
