package balancer

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

const ntlmHeader = "Authorization: NTLM TlRMTVNTUAABAAAA"

// promptConnect is a poll that no server holds.
func promptConnect(session string) string {
	return strings.Replace(connectBody("1", session), `"id"`, `"advice":{"timeout":0},"id"`, 1)
}

// The session is at the other server, so a request succeeds only if it is sent on.
func TestWhichResponsesOfADrainingServerSendARequestOn(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status   int
		header   string
		isSentOn bool
	}{
		{status: http.StatusUnauthorized, isSentOn: true},
		{status: http.StatusForbidden, isSentOn: true},
		{status: http.StatusFound, isSentOn: true},
		{status: http.StatusSeeOther, isSentOn: true},
		{status: http.StatusUnauthorized, header: "Authorization: Bearer abc", isSentOn: true},
		{status: http.StatusForbidden, header: ntlmHeader, isSentOn: true},
		{status: http.StatusUnauthorized, header: ntlmHeader},
		{status: http.StatusUnauthorized, header: "Authorization: Negotiate YII="},
		{status: http.StatusNotModified},
		{status: http.StatusNotFound},
		{status: http.StatusInternalServerError},
	} {
		t.Run(fmt.Sprint(c.status, " ", c.header), func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				b, guessed, _, _ := startRoutingByAddress(t)
				b.post(promptConnect("stays")) // The drain waits for this client.
				guessed.serve(func(w http.ResponseWriter, r *http.Request) {
					io.Copy(io.Discard, r.Body)
					w.WriteHeader(c.status)
				})
				b.drain(guessed)
				for _, body := range []string{promptConnect("moved"), publishBody("1", "moved")} {
					before := guessed.requests()
					got := b.post(body, cmp.Or(c.header, "Accept: */*"))
					switch {
					case guessed.requests() == before:
						t.Fatalf("%s was not tried at the draining server", body)
					case c.isSentOn && !strings.Contains(got.body, `"successful":true`):
						t.Errorf("%s: got %d %s, want the other server's reply", body, got.status, got.body)
					case !c.isSentOn && got.status != c.status:
						t.Errorf("%s: got %d %s, want the draining server's response", body, got.status, got.body)
					}
				}
			})
		})
	}
}

func TestJSONPIsSentOnIfTheDrainingServerLacksTheSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, guessed, _, _ := startRoutingByAddress(t)
		b.post(promptConnect("stays"))
		guessed.serve(func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, `f([{"channel":"/a","successful":false,"error":"402::session_unknown"}])`)
		})
		b.drain(guessed)
		before := guessed.requests()
		got := b.get("/cometd?jsonp=f&message=" + url.QueryEscape(publishBody("1", "moved")))
		if guessed.requests() == before || strings.Contains(got.body, `f([{"channel":"/a","successful":false`) {
			t.Errorf("got %s, want the other server's reply", got.body)
		}
	})
}

// startWithOutdoneServer returns a site with keys: ip, and a user who has had a session at a server since before that was outdone.
func startWithOutdoneServer(t *testing.T) (s *site, stayed *siteUser) {
	t.Helper()
	s = newSite(t, []role{roleApplication, roleApplication, roleApplication}, func(cfg *Config) {
		cfg.Keys = Keys{IP: true}
		cfg.Outliers.MaxEjected = 1
	})
	stayed = s.newUser(s.addressOf(s.servers[1]))
	if !stayed.enter() {
		t.Fatal("the first user does not get in")
	}
	for _, server := range s.servers[:2] { // The first one uses up max-ejected.
		server.begin(faultHealth)
		time.Sleep(10 * time.Second)
	}
	return s, stayed
}

func TestErrorsOfAnOutdoneServerSendOnAllButPublishes(t *testing.T) {
	testenv.NeedVirtualTime(t)
	for _, f := range []fault{faultBadGateway, faultUndeployed, faultBadRequest} {
		testenv.Run(t, func(t *testing.T) {
			s, stayed := startWithOutdoneServer(t)
			if got := stayed.send("/cometd", promptConnect(stayed.session)); !strings.Contains(got, `"successful":true`) {
				t.Errorf("%s: a working session at the outdone server got %q", f, got)
			}

			stayed.server().begin(f)
			moved := s.newUser(stayed.address)
			if !moved.enter() || moved.server() != s.servers[2] {
				t.Errorf("%s: the session %q does not work, want one at the healthy server", f, moved.session)
			}
			if got := moved.send("/cometd", publishBody("1", moved.session)); got != "" {
				t.Errorf("%s: a publish got %s, want the error of the outdone server, which may have accepted it", f, got)
			}
		})
	}
}

func TestLoginStepStaysAtAnOutdoneServer(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s, stayed := startWithOutdoneServer(t)
		stayed.server().begin(faultChallenge)
		moved := s.newUser(stayed.address)
		if !moved.enter() {
			t.Fatal("a user without NTLM does not get in")
		}
		if got := moved.send("/cometd", promptConnect(moved.session), ntlmHeader); got != "" {
			t.Errorf("got %s, want the outdone server's 401", got)
		}
	})
}
