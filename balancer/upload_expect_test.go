package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// uploadSite is a balancer in front of an uploadServer, with one client.
type uploadSite struct {
	*testBalancer
	server *uploadServer
	conn   net.Conn
	br     *bufio.Reader
}

// startUploadSite lifts the time that a body waits, unless isTimed. Event loops serve the client except in virtual time.
func startUploadSite(t *testing.T, isTimed bool, script func(servedUpload)) *uploadSite {
	s := &uploadSite{server: newUploadServer(t, script)}
	cfg := quickConfig()
	cfg.Comets, cfg.Check, cfg.CheckInterval = []string{s.server.url}, CheckHTTP, 1000*time.Hour
	cfg.Limits.MaxIdleTime, cfg.Limits.UpstreamTimeout, cfg.Limits.IdleTimeout = time.Hour, time.Minute, 2*time.Hour
	s.testBalancer = runBalancer(t, cfg, nil)
	if !isTimed {
		resourcesOf(s.fleet.Snapshot().Comets[0]).pool.ContinueTime = time.Minute
	}
	s.conn = s.connection()
	s.br = bufio.NewReader(s.conn)
	return s
}

// send returns the status and the body of the response. It reads while it writes.
func (s *uploadSite) send(request string) (int, string) {
	s.t.Helper()
	s.conn.SetDeadline(time.Now().Add(2 * time.Minute))
	go io.WriteString(s.conn, request)
	res, body := httpAnswer(s.t, s.br)
	return res.StatusCode, body
}

func (s *uploadSite) leaveIdleConn() { s.send("GET /page HTTP/1.1\r\nHost: h\r\n\r\n") }

func emptyResponse(status int) string {
	return fmt.Sprintf("HTTP/1.1 %d Status\r\nContent-Length: 0\r\n\r\n", status)
}

// unlessExpecting returns the script of a server that accepts only uploads without Expect.
func unlessExpecting(react func(servedUpload)) func(servedUpload) {
	return func(u servedUpload) {
		if u.expects {
			react(u)
		} else {
			u.accept()
		}
	}
}

// reaction is a way in which a server treats an upload that comes on a used connection.
type reaction struct {
	name    string
	script  func(servedUpload)
	isTimed bool // The body waits in vain.

	status        int
	heads, bodies int
	isReused      bool // The connection serves further requests.
}

var reactions = []reaction{
	{name: "asks", script: servedUpload.accept, status: 200, heads: 1, bodies: 1, isReused: true},
	{name: "asks in pieces", status: 200, heads: 1, bodies: 1, isReused: true, script: func(u servedUpload) {
		for i := range continueHead {
			u.say(continueHead[i : i+1])
		}
		u.read()
		u.say(tapAnswer)
	}},
	{name: "asks after the body", isTimed: true, status: 200, heads: 1, bodies: 1, isReused: true, script: func(u servedUpload) {
		u.read()
		u.say(continueHead + tapAnswer)
	}},
	{name: "ignores Expect", isTimed: true, status: 200, heads: 1, bodies: 1, script: func(u servedUpload) {
		u.read()
		u.say(tapAnswer)
	}},
	{name: "closes", status: 200, heads: 2, bodies: 1, script: unlessExpecting(func(u servedUpload) { u.Close() })},
	{name: "closes with 408", status: 200, heads: 2, bodies: 1, script: unlessExpecting(func(u servedUpload) { u.say(emptyResponse(408)) })},
	{name: "refuses Expect", status: 200, heads: 2, bodies: 1, script: unlessExpecting(func(u servedUpload) { u.say(emptyResponse(417)) })},
	{name: "refuses the upload", status: 401, heads: 1, script: func(u servedUpload) { u.say(emptyResponse(401)) }},
	{name: "ends a refusal after the body", status: 400, heads: 1, bodies: 1, script: func(u servedUpload) {
		u.say("HTTP/1.1 400 Bad Request\r\nContent-Length: 2\r\n\r\n")
		u.read()
		u.say("no")
	}},
	{name: "confirms without asking", status: 202, heads: 1, bodies: 1, script: func(u servedUpload) {
		u.say(emptyResponse(202))
		u.read()
	}},
	{name: "asks and confirms at once", status: 202, heads: 1, bodies: 1, script: func(u servedUpload) {
		u.say(continueHead + emptyResponse(202))
		u.read()
	}},
	{name: "dies with the body", status: 502, heads: 1, bodies: 1, script: func(u servedUpload) {
		u.ask()
		u.read()
		u.Close()
	}},
}

// try sends request, whose body is body, to a server that has an idle connection.
func (r reaction) try(t *testing.T, request, body string) *uploadSite {
	s := startUploadSite(t, r.isTimed, r.script)
	s.leaveIdleConn()
	if status, _ := s.send(request); status != r.status {
		t.Fatalf("got the status %d, want %d", status, r.status)
	}
	pool := resourcesOf(s.fleet.Snapshot().Comets[0]).pool
	isResent := r.heads == 2
	s.until(fmt.Sprint("the server has its bodies, and the connection is kept: ", r.isReused), func() bool {
		_, bodies, _ := s.server.seen()
		idle := pool.NumIdle() + int(pool.IdleInLoops.Load())
		return len(bodies) >= r.bodies && pool.NumConns() == idle && (isResent || (idle == 1) == r.isReused)
	})
	heads, bodies, strays := s.server.seen()
	if len(heads) != r.heads || !heads[0].expects || (isResent && heads[1].expects) {
		t.Errorf("the server has got the heads %+v, want %d, of which only the first has Expect", heads, r.heads)
	}
	if !slices.Equal(bodies, slices.Repeat([]string{body}, r.bodies)) || len(strays) > 0 {
		t.Errorf("the server has got %d bodies and the stray bytes %q, want %d whole bodies", len(bodies), strays, r.bodies)
	}
	return s
}

func TestStreamedUploadWaitsUntilTheServerAsks(t *testing.T) {
	testenv.NeedVirtualTime(t)
	body := numberedBody(20_000)
	for kind, request := range map[string]string{
		"with a length": uploadHead(len(body)) + body,
		"in chunks":     fmt.Sprintf("POST /upload HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(body), body),
	} {
		for _, r := range reactions {
			t.Run(kind+"/"+r.name, func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) { r.try(t, request, body) })
			})
		}
	}
}

// uploadEach sends an upload after each pause, always with an idle connection at hand, and returns the times that they took.
func (s *uploadSite) uploadEach(pause time.Duration, count int) (times []time.Duration) {
	for range count {
		time.Sleep(pause)
		s.leaveIdleConn()
		began := time.Now()
		if status, _ := s.send(uploadHead(20_000) + strings.Repeat("x", 20_000)); status != 200 {
			s.t.Fatalf("got the status %d, want 200", status)
		}
		times = append(times, time.Since(began))
	}
	return times
}

func TestServerThatIgnoresExpectDelaysFewUploads(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := startUploadSite(t, true, func(u servedUpload) {
			u.read()
			u.say(tapAnswer)
		})
		times := append(s.uploadEach(time.Second, 30), s.uploadEach(10*time.Minute, 100)...)
		delays := slices.DeleteFunc(times, func(d time.Duration) bool { return d < 100*time.Millisecond })
		if len(delays) != 5 || slices.Max(delays) > 260*time.Millisecond {
			t.Errorf("in 16 hours, uploads were delayed by %v, want five by 250 ms", delays)
		}
	})
}

func TestBrieflySlowServerSoonSharesConnectionsAgain(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		stalls := make(chan time.Duration, 1)
		s := startUploadSite(t, true, func(u servedUpload) {
			select {
			case stall := <-stalls:
				time.Sleep(stall)
				u.ask()
				time.Sleep(stall) // A late 100 must not count as the beginning of the response.
				u.read()
				u.say(tapAnswer)
			default:
				u.accept()
			}
		})
		for range 3 {
			stalls <- 20 * time.Second
			s.uploadEach(10*time.Millisecond, 200)
			heads, _, _ := s.server.seen()
			if slices.ContainsFunc(heads[len(heads)-199:], func(h uploadHeadFacts) bool { return !h.expects }) {
				t.Fatal("after a stall, an upload has got a new connection, want all to share the idle one")
			}
		}
	})
}

func TestClientsExpectIsMetByTheBalancer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := startUploadSite(t, false, servedUpload.accept)
		s.leaveIdleConn()
		body := numberedBody(20_000)
		asked, _ := s.send(strings.Replace(uploadHead(len(body)), "Host", "Expect: 100-continue\r\nHost", 1))
		final, _ := s.send(body)
		if _, bodies, _ := s.server.seen(); asked != 100 || final != 200 || !slices.Equal(bodies, []string{body}) {
			t.Errorf("got the statuses %d and %d after %d bodies, want one 100 and a 200 after one", asked, final, len(bodies))
		}
	})
}
