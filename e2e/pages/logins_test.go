//go:build e2e

package pages

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// loginSite is testdata/webapp behind HAProxy, where both guides begin.
type loginSite struct {
	*move
	servers []*peer.Webapp
	browser *peer.WebappBrowser
	origin  string
}

func TestGuidesKeepLogins(t *testing.T) {
	proc.Repeats(t, "TestFromHAProxy, with the logins of package webapp")
	followGuides(t, "8")
}

func followGuides(t *testing.T, generations ...string) {
	testenv.Need(t, "haproxy")
	t.Parallel()
	for _, generation := range generations {
		t.Run(generation, func(t *testing.T) {
			t.Parallel()
			s := startLoginSite(t, generation)
			t.Run("from-haproxy.md", s.followFromHAProxy)
			t.Run("from-cometd.md", s.followFromCometD)
		})
	}
}

func startLoginSite(t *testing.T, generation string) *loginSite {
	p := open(t, "reference/from-haproxy.md", "68")
	p.here(p.text) // reserves the ports for longer than a subtest
	p.moved["10.0.0.5:8080"] = p.here("10.0.0.5:80")
	certificates := p.writeCertificates(tlstest.New(t))
	p.file(p.blocks("### HAProxy")[0], certificates...)
	p.file(p.blocks("### Halley")[0], certificates...)

	c := cloud.New(t)
	c.BackendSecret = "whsec_" + base64.StdEncoding.EncodeToString([]byte(rand.Text()+rand.Text()))
	return &loginSite{
		move:    &move{page: p, cloud: c, running: map[string]*proc.Process{}},
		origin:  "http://" + p.here("10.0.0.5:80"),
		browser: peer.StartWebappBrowser(t),
		servers: peer.StartWebappPair(t, peer.WebappOptions{
			Generation: generation, Guard: peer.GuardFilter, Secret: c.Secret, BackendSecret: c.BackendSecret,
			Timeout: 2 * time.Second, MaxInterval: time.Minute,
		}, p.here("10.0.0.1:8080"), p.here("10.0.0.2:8080")),
	}
}

func (s *loginSite) followFromHAProxy(t *testing.T) {
	s.tb = t
	users := s.replaceHAProxy(s.blocks("### Halley")[1])
	s.reloadAndChat(users)
}

func (s *loginSite) followFromCometD(t *testing.T) {
	s.tb = t
	// With the filter, these servers' oort.url is not the endpoint of clients.
	s.text = strings.ReplaceAll(open(t, "reference/from-cometd.md", s.net).text, ":8080"+peer.WebappPath, ":8080/app/oort")
	users := s.replaceHAProxy(s.blocks("### Step 1:")...)

	check := users.Watch("handshake", "broken", "http-error")
	s.do(s.blocks("### Step 2:")...)
	proc.Until(t, proc.Patience, "both servers have joined the comet", func() error {
		if strings.Count(s.running["go-1"].Log(), "comet has joined") < 2 {
			return errors.New("it has not logged that")
		}
		return nil
	})
	proc.Until(t, 2*proc.Patience, "a new user's session is at the comet", func() error {
		u := s.browser.LogIn(t, s.origin, peer.LongPolling)
		if s.isAtJava(u) {
			return errors.New("all are at Java servers")
		}
		users = append(users, u)
		return nil
	})
	users.RepeatUntilHeard("with a comet")
	check()
	s.reloadAndChat(users)
	s.checkStrangersAreRefused()

	s.do(s.blocks("### Step 3:")[:2]...)
	users.RepeatUntilHeard("after the drain")
	s.servers[0].Kill()
	s.checkPages()
}

// replaceHAProxy logs users in through HAProxy, stops it, and follows the blocks that start the balancer.
func (s *loginSite) replaceHAProxy(blocks ...string) peer.Users {
	program, err := testenv.System("haproxy")
	if err != nil {
		s.tb.Fatal(err)
	}
	haproxy := s.run(program + " -db -f haproxy.cfg")
	s.awaitListener("10.0.0.5:80")
	users := s.browser.LogInAtBoth(s.tb, s.origin)
	users.RepeatUntilHeard("behind HAProxy")

	// CometD may end a session whose WebSocket closes.
	checkAll, checkPollers := users.Watch("http-error"), users.Over(peer.LongPolling).Watch("handshake")
	haproxy.Stop(proc.Patience)
	s.do(blocks...)
	users.RepeatUntilHeard("behind Halley")
	checkAll()
	checkPollers()
	return users
}

func (s *loginSite) reloadAndChat(users peer.Users) {
	check := users.Watch("http-error")
	for _, u := range users {
		u.LoadChat(s.origin)
	}
	users.RepeatUntilHeard("after a reload")
	check()
}

func (s *loginSite) isAtJava(u *peer.User) bool {
	return slices.ContainsFunc(s.servers, func(server *peer.Webapp) bool {
		return !server.Ended() && server.Control("has-session", u.ClientID()) == "true"
	})
}

func (s *loginSite) checkStrangersAreRefused() {
	const handshake = `[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`
	comet := "http://" + s.here("10.0.0.3:8080")
	for _, cookie := range []string{"theme=dark", "JSESSIONID=unknown.java-1"} {
		req, _ := http.NewRequest(http.MethodPost, comet+peer.WebappPath, strings.NewReader(handshake))
		req.Header = http.Header{"Content-Type": {"application/json"}, "Origin": {comet}, "Cookie": {cookie}}
		if _, body := s.sendRequest(req); !strings.Contains(body, `"successful":false`) || !strings.Contains(body, `"reconnect":"none"`) {
			s.tb.Errorf("a handshake with %s got %s", cookie, body)
		}
	}
}

// checkPages keeps the last Java server for pages alone, and then takes it off the list.
func (s *loginSite) checkPages() {
	s.replaceList("balancer.yaml", "comets:", s.here(s.blocks("## Pages")[0]))
	s.is("java-1", "")
	for _, transport := range []string{peer.LongPolling, peer.WebSocket} {
		if u := s.browser.LogIn(s.tb, s.origin, transport); s.isAtJava(u) {
			s.tb.Errorf("the server for pages has the session of %s", u.Name)
		}
	}

	s.servers[1].Kill()
	s.replaceList("balancer.yaml", "comets:", "")
	s.is("java-2", "")
	req, _ := http.NewRequest(http.MethodGet, s.origin+"/app/", nil)
	if status, body := s.sendRequest(req); status != http.StatusNotFound {
		s.tb.Errorf("without Java servers a page is %d %s", status, body)
	}
}

func (s *loginSite) sendRequest(req *http.Request) (status int, body string) {
	s.tb.Helper()
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		s.tb.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		s.tb.Fatal(err)
	}
	return res.StatusCode, string(text)
}
