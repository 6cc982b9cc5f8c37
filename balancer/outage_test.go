package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// twoServers is an application on two servers, in virtual time, with a user who is bound to loginServer.
type twoServers struct {
	*testBalancer
	v                  virtualNet
	loginServer, other *fakeComet
	host               *memnet.Host // of loginServer
}

// application names its server after the time in the query. Each response issues a session cookie, and another one.
func application(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			conn, _ := hijack(w)
			defer conn.Close()
			io.WriteString(conn, "HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSet-Cookie: sid="+name+"\r\nSet-Cookie: new=1\r\n\r\n")
			io.Copy(io.Discard, conn)
			return
		}
		w.Header()["Set-Cookie"] = []string{"sid=" + name, "new=1"}
		if r.URL.Path == "/stream" {
			http.NewResponseController(w).Flush()
		}
		delay, _ := time.ParseDuration(r.URL.RawQuery)
		select {
		case <-time.After(delay):
		case <-r.Context().Done():
		}
		io.WriteString(w, name)
	}
}

func newTwoServers(t *testing.T, cfg Config) *twoServers {
	t.Helper()
	v := newVirtualNet(t)
	s := &twoServers{v: v, loginServer: v.comet("home", application("home")), other: v.comet("other", application("other")), host: v.network.Host("home")}
	cfg.Comets = []string{s.loginServer.url(), s.other.url()}
	s.testBalancer, _ = v.run(cfg, nil)
	t.Cleanup(v.network.Heal)
	time.Sleep(5 * time.Second)
	return s
}

// begin sends a request of the user on a new connection. line is a method and a path.
func (s *twoServers) begin(line, body string, headers ...string) net.Conn {
	s.t.Helper()
	conn, err := s.v.network.Host("client").DialContext(s.t.Context(), "tcp", "balancer:80")
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: h\r\n%s; sid=home\r\n%sContent-Length: %d\r\n\r\n%s", line, s.affinityOf(s.loginServer), strings.Join(headers, ""), len(body), body)
	time.Sleep(50 * time.Millisecond)
	return conn
}

const upgradeHeaders = "Upgrade: websocket\r\nConnection: Upgrade\r\n"

// expect reads a response, whose status and body must begin with want.
func (s *twoServers) expect(conn net.Conn, want string) http.Header {
	s.t.Helper()
	response, body := httpAnswer(s.t, bufio.NewReader(conn))
	if got := fmt.Sprint(response.StatusCode, " ", body); !strings.HasPrefix(got, want) {
		s.t.Errorf("got %q, want %q", got, want)
	}
	return response.Header
}

// staysOpenFor discards what a connection receives for that long, and reports whether it is still open.
func staysOpenFor(conn net.Conn, d time.Duration) bool {
	conn.SetReadDeadline(time.Now().Add(d))
	_, err := io.Copy(io.Discard, conn)
	return os.IsTimeout(err)
}

func TestServerThatStopsListeningFinishesItsRequests(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newTwoServers(t, DefaultConfig())
		accepted := []net.Conn{s.begin("POST /order?28s", "x"), s.begin("GET /report?28s", ""), s.begin("POST /cometd?28s", publishBody("1", "c"))}
		own, bayeux := s.begin("GET /socket", "", upgradeHeaders), s.begin("GET /cometd", "", upgradeHeaders)
		s.host.Refuse()
		s.expect(s.begin("GET /", ""), "200 other")
		if staysOpenFor(bayeux, 5*time.Second) {
			t.Error("the Bayeux WebSocket is still open")
		}
		for _, conn := range accepted {
			s.expect(conn, "200 home")
		}
		if !staysOpenFor(own, time.Minute) {
			t.Error("the application's WebSocket was closed")
		}
	})
}

func TestPauseLogsNobodyOut(t *testing.T) {
	for name, pause := range map[string]func(*memnet.Host){"frozen": (*memnet.Host).Freeze, "dials hang": (*memnet.Host).Swallow} {
		t.Run(name, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				s := newTwoServers(t, DefaultConfig())
				pause(s.host)
				var clicks []net.Conn
				for range 16 {
					clicks = append(clicks, s.begin("POST /click", "x"))
					time.Sleep(time.Second)
				}
				for _, got := range []http.Header{
					s.expect(s.begin("POST /cometd", handshakeBody), "200 other"), s.expect(s.begin("GET /cometd", "", upgradeHeaders), "101"),
				} {
					if cookieIn(got, "sid")+cookieIn(got, "HALLEY_SERVER") != "" || cookieIn(got, "new") == "" {
						t.Errorf("the stand-in set %q, want its new cookie, but neither sid nor a pin", got["Set-Cookie"])
					}
				}
				s.host.Heal()
				for _, conn := range clicks {
					s.expect(conn, "200 home")
				}
			})
		})
	}
}

func TestUnresponsiveServerIsGivenUp(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Limits.Comet.MaxQueue = 1
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newTwoServers(t, cfg)
		order, lasting := s.begin("POST /order?5s", "x"), []net.Conn{s.begin("GET /socket", "", upgradeHeaders), s.begin("GET /stream?1h", "")}
		publish := s.begin("POST /cometd?5s", publishBody("1", "c"))
		s.host.Freeze()
		began := time.Now()
		within := func(what string, least, most time.Duration) {
			t.Helper()
			if took := time.Since(began); took < least || took > most {
				t.Errorf("%s after %v, want %v to %v", what, took, least, most)
			}
		}
		s.expect(publish, "200 [")
		waiting := s.begin("GET /", "")
		s.expect(s.begin("GET /", ""), "503")
		within("the publish and one request too many were refused", 4*time.Second, 6*time.Second)
		if !staysOpenFor(lasting[0], 13*time.Second) || !staysOpenFor(lasting[1], time.Millisecond) {
			t.Error("a WebSocket or download was closed during the pause")
		}
		if got := s.expect(waiting, "200 other"); cookieIn(got, "sid") != "other" || cookieIn(got, "HALLEY_SERVER") == "" {
			t.Errorf("got %q, want a new login and pin", got["Set-Cookie"])
		}
		within("the user moved", 19*time.Second, 22*time.Second)
		s.expect(order, "502")
		for _, conn := range lasting {
			staysOpenFor(conn, time.Minute)
		}
		within("all were closed", 19*time.Second, 25*time.Second)
	})
}

func TestApplicationIsGivenUpWithoutAWitness(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newTwoServers(t, DefaultConfig())
		order, own, bayeux := s.begin("POST /order?5s", "x"), s.begin("GET /socket", "", upgradeHeaders), s.begin("GET /cometd", "", upgradeHeaders)
		s.host.Freeze()
		s.v.network.Host("other").Freeze()
		if !staysOpenFor(own, 19*time.Second) || staysOpenFor(own, 6*time.Second) {
			t.Error("the application's WebSocket was not closed after about 20 s")
		}
		if s.expect(order, "502"); !staysOpenFor(bayeux, 10*time.Second) {
			t.Error("the Bayeux WebSocket was closed")
		}
	})
}

// Only the server's health page hangs.
func TestServerThatStillSendsIsNotGivenUp(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Check, cfg.CheckPath = healthcheck.HTTP, "/health"
	for head, headers := range map[string]string{"200 OK\r\n": "", "101 OK\r\n" + upgradeHeaders: upgradeHeaders} {
		t.Run(head[:3], func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				s := newTwoServers(t, cfg)
				s.loginServer.serve(func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Path == cfg.CheckPath {
						<-r.Context().Done()
						return
					}
					conn, _ := hijack(w)
					defer conn.Close()
					io.WriteString(conn, "HTTP/1.1 "+head+"\r\n")
					for range 8 {
						io.WriteString(conn, "\x81\x01x")
						time.Sleep(5 * time.Second)
					}
				})
				conn := s.begin("GET /feed", "", headers)
				if !staysOpenFor(conn, 39*time.Second) {
					t.Error("the connection was closed while the server was sending")
				}
				s.untilState(s.loginServer, Down)
				time.Sleep(2 * time.Second) // for the handler to end
			})
		})
	}
}

func TestWaitingRequestMovesWhenItsServerRefuses(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newTwoServers(t, DefaultConfig())
		s.host.Swallow()
		s.untilState(s.loginServer, Down)
		waiting, began := s.begin("GET /", ""), time.Now()
		s.host.Kill()
		s.v.network.Heal()
		if s.expect(waiting, "200 other"); time.Since(began) > 3*time.Second {
			t.Errorf("it moved after %v, want at the next check", time.Since(began))
		}
	})
}

func TestDrainWaitsForDownloadsUntilItsDeadline(t *testing.T) {
	for download, want := range map[string]time.Duration{"/report?20s": 20 * time.Second, "/stream?100s": time.Minute} {
		t.Run(download, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				s := newTwoServers(t, DefaultConfig())
				conn := s.begin("GET "+download, "")
				s.drain(s.loginServer)
				time.Sleep(want - time.Second)
				before := ProgressOfDrain(s.Comets(), s.loginServer.url())
				time.Sleep(2 * time.Second)
				if after := s.progress(s.loginServer); before.Done || before.Downloads != 1 || !after.Done {
					t.Errorf("got %+v and then %+v, want it done after %v", before, after, want)
				}
				s.expect(conn, "200 home")
			})
		})
	}
}

// The session stays at the stand-in after the pause, and its polls take the fast path.
func TestPollsAtAStandInLeaveTheLoginAlone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		loginServer, other := newFakeComet(t, "home", application("home")), newFakeComet(t, "other", application("other"))
		r := startWithFastPathIf(t, true, quickConfig(), loginServer, other)
		login := "; sid=home; " + strings.TrimPrefix(r.affinityOf(loginServer), "Cookie: ")
		for at, want := range map[*fakeComet]string{loginServer: "home", other: ""} {
			got := r.post(connectBody("1", "c"), r.cookieOf(at)+login)
			if got.body != at.name || cookieIn(got.header, "sid") != want || cookieIn(got.header, "new") != "1" {
				t.Errorf("%s set %q, want sid=%q and its new cookie", got.body, got.header["Set-Cookie"], want)
			}
		}
	})
}

func TestVisitorsLeaveAMaintenancePage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		site, sorry, cfg := newAppServer(t, "site"), newAppServer(t, "sorry"), quickConfig()
		cfg.Comets = []string{site.url(), sorry.url() + " backup"}
		site.kill()
		r := runBalancer(t, cfg, nil)
		cookies := "Cookie: theme=dark"
		for _, got := range []*httpResult{r.get("/", acceptHTML, cookies), r.post(handshakeBody, cookies)} {
			for _, c := range (&http.Response{Header: got.header}).Cookies() {
				cookies += "; " + c.Name + "=" + c.Value
			}
		}
		during := r.get("/", acceptHTML, cookies).body
		site.start(site.addr)
		r.untilState(site, Healthy)
		if after := r.get("/", acceptHTML, cookies).body; during != "sorry" || after != "site" {
			t.Errorf("with %s, got %q and then %q, want sorry and then site", cookies, during, after)
		}
	})
}

// giveUp does at once what the balancer does when a server has been silent for a long time.
func (r *testBalancer) giveUp(c *fakeComet) {
	r.fleet.ReportRefused(r.comet(c))
	r.interruptForOutage(r.comet(c), upstream.Lost)
}

func TestPublishWaitsBrieflyForACometThatHasLeft(t *testing.T) {
	for name, replies := range map[string]bool{"it replies": true, "it falls silent": false} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				arrived := make(chan struct{})
				isGone := make(chan struct{})
				c := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
					io.Copy(io.Discard, r.Body)
					close(arrived)
					<-isGone
					if !replies {
						<-r.Context().Done()
					}
					io.WriteString(w, `[{"id":"1","channel":"/a","successful":true}]`)
				})
				gossip := gossipOf(c)
				cfg := quickConfig()
				cfg.Limits.UpstreamTimeout = time.Hour
				b := runBalancer(t, cfg, gossip)
				b.untilState(c, Healthy)
				go func() {
					defer close(isGone)
					<-arrived
					node := c.node()
					node.State = cluster.Left
					gossip.views <- &cluster.View{Nodes: []cluster.Node{node}}
					time.Sleep(fleet.LeaveGrace / 10)
				}()
				began := time.Now()
				got := b.post(publishBody("1", "x"))
				if isLost := strings.Contains(got.body, "502::comet_lost"); isLost == replies || time.Since(began) > clientPatience {
					t.Errorf("got %s after %v", got.body, time.Since(began))
				}
			})
		})
	}
}

// The queue has one place, so the second request is refused unless the first has given its place back.
func TestRequestsLeaveTheQueueAfterAPause(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Limits.Comet.MaxQueue = 1
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newTwoServers(t, cfg)
		for range 2 {
			s.host.Freeze()
			s.untilState(s.loginServer, Down)
			waiting := s.begin("GET /", "")
			s.host.Heal()
			s.expect(waiting, "200 home")
			time.Sleep(5 * time.Second)
		}
	})
}
