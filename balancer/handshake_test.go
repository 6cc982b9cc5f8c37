package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const acceptedHandshake = `[{"id":"1","channel":"/meta/handshake","successful":true,"clientId":"session"}]`

func refusedHandshake(why string) string {
	return fmt.Sprintf(`[{"id":"1","channel":"/meta/handshake","successful":false,"error":%q,"advice":{"reconnect":"handshake"}}]`, why)
}

// respondChunked responds without a Content-Length, as Node's servers do.
func respondChunked(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		http.NewResponseController(w).Flush()
		io.WriteString(w, body)
	}
}

// avoid makes the fleet believe that one server fails handshakes while another accepts them.
func (r *testBalancer) avoid(sick, well *fakeComet) {
	r.t.Helper()
	for client := range uint64(5) {
		r.fleet.BeginHandshake(r.comet(sick), fleet.Client{ID: client, Address: client}, 0).End(fleet.HandshakeError)
	}
	r.until("the server is avoided", func() bool {
		r.fleet.BeginHandshake(r.comet(well), fleet.Client{}, 0).End(fleet.HandshakeAccepted)
		return r.comet(sick).IsAvoided()
	})
}

func TestHandshakeResultsOverHTTP(t *testing.T) {
	for name, c := range map[string]struct {
		server http.HandlerFunc
		result string
	}{
		"accepted":     {respondChunked(200, acceptedHandshake), "accepted"},
		"denied":       {respondChunked(200, refusedHandshake("403::handshake_denied")), "denied"},
		"login filter": {respondChunked(401, ""), "denied"},
		"Bayeux error": {respondChunked(200, refusedHandshake("500::Internal server error")), "error"},
		"backend":      {respondChunked(200, refusedHandshake("403:backend_unavailable:handshake_denied")), "error"},
		"HTTP error":   {func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(500) }, "error"},
		"late":         {func(w http.ResponseWriter, _ *http.Request) { time.Sleep(6 * time.Second); w.WriteHeader(500) }, "timeout"},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				v := newVirtualNet(t)
				a, b, cfg := v.comet("a", c.server), v.comet("b", c.server), DefaultConfig()
				cfg.Comets = []string{a.url(), b.url()}
				r, conn := v.run(cfg, nil)
				io.WriteString(conn, rawRequest(handshakeBody, "Cookie: theme=dark\r\n"))
				response, _ := httpAnswer(t, bufio.NewReader(conn))
				if got, all := r.scrape("comet_handshakes_total", "result="+c.result), r.scrape("comet_handshakes_total"); got != 1 || all != 1 {
					t.Errorf("%v of %v handshakes count as %s, want 1 of 1", got, all, c.result)
				}
				if got := response.Header["Set-Cookie"]; (got != nil) != (c.result == "accepted") {
					t.Errorf("got the cookies %q, want them only with a session", got)
				}
				if got := a.requests() + b.requests(); got != 1 {
					t.Errorf("the handshake was sent %d times, want once", got)
				}
			})
		})
	}
}

func TestUsersBehindOneAddressRevealABrokenServer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		sick := newFakeComet(t, "sick", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
		r := startWithFastPathIf(t, true, quickConfig(), sick, newFakeComet(t, "well", respondChunked(200, acceptedHandshake)))
		r.until("the server is avoided", func() bool {
			r.post(handshakeBody, "Connection: close")
			return r.comet(sick).IsAvoided()
		})
		if got := r.CometsNamed(sick.url())[0]; got.State != "suspect" || got.Handshakes.Errors < 5 || !strings.Contains(got.Explanation, "fails handshakes") {
			t.Errorf("got the status %+v, want one that tells of the failed handshakes", got)
		}
	})
}

// Only their address leads these clients to their sessions, from before and after the first server became suspect.
func TestSuspectServerKeepsClientsWithoutCookies(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a, b := newFakeComet(t, "a", answerOK), newFakeComet(t, "b", answerOK)
		r := startWithFastPathIf(t, true, quickConfig(), a, b)
		if r.post(connectBody("1", "any")); a.requests() == 0 {
			a, b = b, a
		}
		a.serve(newBayeuxServer(0, "old").ServeHTTP)
		b.serve(newBayeuxServer(0, "new").ServeHTTP)
		r.avoid(a, b)
		for _, session := range []string{"old", "new"} {
			if got := r.post(connectBody("1", session)).one(t); got.failed() {
				t.Errorf("the %s session got %q, want success", session, got.Error)
			}
		}
	})
}

func TestHandshakeGetsAReplyInTimeWhenAllServersAreGone(t *testing.T) {
	for _, servers := range []int{1, 2, 5} {
		for _, frozen := range []bool{true, false} {
			t.Run(fmt.Sprint(servers, frozen), func(t *testing.T) {
				testenv.NeedVirtualTime(t)
				testenv.Run(t, func(t *testing.T) {
					v := newVirtualNet(t)
					cfg := DefaultConfig()
					for i := range servers {
						cfg.Comets = append(cfg.Comets, v.comet(fmt.Sprint("c", i), answerOK).url())
					}
					_, conn := v.run(cfg, nil)
					defer v.network.Heal()
					for i := range servers {
						if host := v.network.Host(fmt.Sprint("c", i)); frozen {
							host.Freeze()
						} else {
							host.Swallow()
						}
					}
					time.Sleep(6 * time.Second)
					began := time.Now()
					io.WriteString(conn, rawRequest(handshakeBody))
					_, body := httpAnswer(t, bufio.NewReader(conn))
					if took := time.Since(began); took > 9*time.Second || !strings.Contains(body, `"reconnect":"handshake"`) {
						t.Errorf("got %s after %v, want the advice to retry before a client gives up", body, took)
					}
				})
			})
		}
	}
}

func TestFailedFirstPollCountsAsAnError(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		failure := func(why string) string {
			return `[{"id":"2","channel":"/meta/connect","successful":false,"error":"` + why + `"}]`
		}
		for name, c := range map[string]struct {
			status int
			body   string
			errors int
		}{
			"HTTP error":      {500, "", 1},
			"Bayeux error":    {200, failure("500::failed"), 1},
			"unknown session": {200, failure("402::session_unknown"), 0},
			"client's own":    {200, failure("403::denied"), 0},
			"a message":       {200, `[{"channel":"/news","data":{"error":"500::quoted"}}]`, 0},
		} {
			server := newFakeComet(t, "a", respondChunked(200, acceptedHandshake))
			r := startWithFastPathIf(t, true, quickConfig(), server)
			r.post(handshakeBody)
			server.serve(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(c.status)
				io.WriteString(w, c.body)
			})
			r.post(connectBody("2", "session"), "Connection: keep-alive")
			if got := r.Comets()[0].Handshakes; got.Errors != c.errors || got.Accepted != 1-c.errors {
				t.Errorf("%s: got %+v, want %d errors", name, got, c.errors)
			}
		}
	})
}

func TestLoneUserGetsInAtTheSecondAttempt(t *testing.T) {
	testenv.NeedVirtualTime(t)
	for _, f := range []fault{faultHandshakes, faultLoginHangs} {
		t.Run(string(f), func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				s := newSite(t, twoApplications, nil)
				user := s.usersAt(s.servers[0], 1)[0]
				s.servers[0].begin(f)
				if first, second := user.enter(), user.enter(); first || !second {
					t.Errorf("the attempts succeed: %v and %v, want only the second", first, second)
				}
			})
		})
	}
}

// The browser falls back to long-polling, and its other tabs may have sessions at that server.
func TestFailedUpgradeLeavesABrowserAtItsServer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		own := newFakeComet(t, "own", respondChunked(501, ""))
		other := newFakeComet(t, "other", answerOK)
		r := startWithFastPathIf(t, true, quickConfig(), own, other)
		cookie := r.cookieOf(own)
		r.get("/cometd", cookie, "Upgrade: websocket", "Connection: Upgrade")
		r.post(handshakeBody, cookie)
		if got := own.requests(); got != 2 {
			t.Errorf("the browser's server got %d requests, want the upgrade and the handshake", got)
		}
	})
}
