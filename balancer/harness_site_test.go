package balancer

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// A site is a balancer in virtual time, with servers whose faults a test turns on and off, and with users who behave as browsers do.

// role is what a server of a site offers.
type role string

const (
	roleApplication role = "app"   // pages, a health page and Bayeux
	roleComet       role = "comet" // only Bayeux
	roleSpare       role = "spare" // an application server that is a backup
	roleSorry       role = "sorry" // a maintenance page that is a backup
)

// fault is a way in which a server of a site can fail.
type fault string

const (
	faultKilled      fault = "killed"
	faultSilent      fault = "silent"
	faultBadGateway  fault = "502" // the application has died behind its web server
	faultBadRequest  fault = "400"
	faultChallenge   fault = "401"
	faultUndeployed  fault = "404"
	faultHealth      fault = "health"
	faultSlowHealth  fault = "slow health"
	faultHandshakes  fault = "handshakes"
	faultLoginHangs  fault = "login hangs"
	faultConnects    fault = "connects"
	faultAppRequests fault = "pages"
)

type siteServer struct {
	site *site
	name string
	role role

	mu sync.Mutex
	// Guarded by mu.
	host     *memnet.Host
	server   *http.Server
	faults   map[fault]int // how often each is turned on
	sessions map[string]bool
	issued   int
}

type site struct {
	*testBalancer
	net     virtualNet
	servers []*siteServer
	addr    string
	ctx     context.Context // ends with the test
	users   sync.WaitGroup
}

// newSite starts servers, which are called by their role and index, and a balancer that checks their health pages.
func newSite(t *testing.T, roles []role, change func(*Config)) *site {
	v := newVirtualNet(t)
	ctx, cancel := context.WithCancel(context.Background())
	s := &site{net: v, ctx: ctx}
	cfg := DefaultConfig()
	cfg.Check = healthcheck.HTTP
	cfg.CheckPath = "/health"
	cfg.TrustedProxies = []string{"0.0.0.0/0"}
	for i, r := range roles {
		server := &siteServer{site: s, name: fmt.Sprint(r, i), role: r, faults: map[fault]int{}}
		server.start()
		v.t.Cleanup(func() { server.server.Close() })
		s.servers = append(s.servers, server)
		entry := "http://" + server.host.Addr(80) + " name=" + server.name
		if r == roleSpare || r == roleSorry {
			entry += " backup"
		}
		cfg.Comets = append(cfg.Comets, entry)
	}
	if change != nil {
		change(&cfg)
	}
	var conn net.Conn
	s.testBalancer, conn = v.run(cfg, nil)
	s.addr = conn.RemoteAddr().String()
	v.t.Cleanup(func() {
		cancel()
		v.network.Heal()
		s.users.Wait()
	})
	time.Sleep(2 * time.Second)
	return s
}

// start begins a new process. The caller holds mu, if others know the server.
func (s *siteServer) start() {
	ln := s.site.net.listen(s.name)
	s.host = s.site.net.network.Host(s.name)
	s.sessions = map[string]bool{}
	s.server = &http.Server{Handler: s}
	go s.server.Serve(ln)
}

func (s *siteServer) begin(f fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults[f]++
	switch f {
	case faultKilled:
		s.host.Kill()
		s.server.Close()
	case faultSilent:
		s.host.Swallow()
	}
}

func (s *siteServer) end(f fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults[f]--
	switch f {
	case faultKilled:
		s.start()
	case faultSilent:
		s.host.Heal()
	}
}

func (s *siteServer) has(f fault) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.faults[f] > 0
}

func (s *siteServer) status() CometStatus { return s.site.CometsNamed(s.name)[0] }

func waitOrGiveUp(r *http.Request, d time.Duration) {
	select {
	case <-time.After(d):
	case <-r.Context().Done():
	}
}

func (s *siteServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if s.role == roleComet {
		w.Header().Set(endpoint.PagesHeader, endpoint.NoPages)
	}
	switch wanted, _ := strconv.Atoi(r.Header.Get("X-Wanted-Status")); {
	case wanted != 0:
		w.WriteHeader(wanted)
	case s.has(faultBadGateway):
		w.WriteHeader(http.StatusBadGateway)
	case s.has(faultBadRequest):
		w.WriteHeader(http.StatusBadRequest)
	case s.has(faultChallenge):
		w.WriteHeader(http.StatusUnauthorized)
	case s.has(faultUndeployed):
		w.WriteHeader(http.StatusNotFound)
	case s.role == roleSorry && r.Method != http.MethodGet:
		w.WriteHeader(http.StatusMethodNotAllowed)
	case r.URL.Path == "/cometd":
		s.serveBayeux(w, r, body)
	case s.role == roleComet:
		w.WriteHeader(http.StatusNotFound)
	case r.URL.Path == "/health" && s.has(faultSlowHealth):
		waitOrGiveUp(r, 3*time.Second)
	case r.URL.Path == "/health" && s.has(faultHealth):
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path != "/health" && s.has(faultAppRequests):
		w.WriteHeader(http.StatusInternalServerError)
	default:
		if r.URL.Path == "/login" {
			http.SetCookie(w, &http.Cookie{Name: "sid", Value: s.name})
		}
		io.WriteString(w, s.name)
	}
}

func (s *siteServer) serveBayeux(w http.ResponseWriter, r *http.Request, body []byte) {
	messages, _ := bayeux.Parse(body)
	m := messages[0]
	s.mu.Lock()
	isKnown := s.sessions[m.ClientID]
	s.mu.Unlock()
	isHandshake := m.Channel == bayeux.MetaHandshake
	switch {
	case isHandshake && s.has(faultLoginHangs):
		waitOrGiveUp(r, time.Minute)
	case isHandshake && (s.has(faultHandshakes) || strings.Contains(string(body), "faulty")), isKnown && s.has(faultConnects):
		w.WriteHeader(http.StatusInternalServerError)
	case isHandshake:
		if login, err := r.Cookie("sid"); err == nil && login.Value != s.name { // as a framework does for an unknown session
			http.SetCookie(w, &http.Cookie{Name: "sid", Value: s.name})
		}
		fmt.Fprintf(w, `[{"id":"1","channel":"/meta/handshake","successful":true,"clientId":%q}]`, s.newSession())
	case !isKnown:
		io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`)
	default:
		if m.Advice == "" {
			waitOrGiveUp(r, 5*time.Second)
		}
		io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":true}]`)
	}
}

func (s *siteServer) newSession() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.issued++
	id := fmt.Sprint(s.name, "-", s.issued)
	s.sessions[id] = true
	return id
}

// siteUser is a browser. Each request has a connection of its own.
type siteUser struct {
	site    *site
	address int
	client  *http.Client
	session string
}

func (s *site) newUser(address int) *siteUser {
	jar, _ := cookiejar.New(nil)
	transport := &http.Transport{DialContext: s.net.network.Host("client").DialContext, DisableKeepAlives: true}
	return &siteUser{site: s, address: address, client: &http.Client{Transport: transport, Jar: jar, Timeout: 6 * time.Second}}
}

// send returns the body of a response with status 200, and otherwise "".
func (u *siteUser) send(path, body string, headers ...string) string {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	r, _ := http.NewRequestWithContext(u.site.ctx, method, "http://"+u.site.addr+path, strings.NewReader(body))
	r.Header.Set("X-Forwarded-For", clientIP(u.address).String())
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Set(name, value)
	}
	response, err := u.client.Do(r)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return ""
	}
	return string(text)
}

// load returns the name of the server that has sent a page, or "".
func (u *siteUser) load(path string, headers ...string) string {
	return u.send(path, "", append(headers, "Accept: text/html")...)
}

// sendBayeux returns the reply, which is empty if there was none.
func (u *siteUser) sendBayeux(message string, headers ...string) bayeux.Message {
	replies, err := bayeux.Parse([]byte(u.send("/cometd", "["+message+"]", append(headers, "Content-Type: application/json")...)))
	if err != nil || len(replies) == 0 {
		return bayeux.Message{}
	}
	return replies[0]
}

// enter reports whether a handshake and the first connect succeed.
func (u *siteUser) enter(headers ...string) bool {
	u.session = u.sendBayeux(`{"id":"1","channel":"/meta/handshake"}`, headers...).ClientID
	first := fmt.Sprintf(`{"id":"1","channel":"/meta/connect","clientId":%q,"advice":{"timeout":0}}`, u.session)
	return u.session != "" && u.sendBayeux(first, headers...).Successful
}

// poll reports whether the session has been ended.
func (u *siteUser) poll() (isEnded bool) {
	reply := u.sendBayeux(fmt.Sprintf(`{"id":"1","channel":"/meta/connect","clientId":%q}`, u.session))
	if !reply.Successful {
		time.Sleep(time.Second)
	}
	return strings.HasPrefix(reply.Error, "402")
}

// server returns the one that has the user's session.
func (u *siteUser) server() *siteServer {
	for _, s := range u.site.servers {
		if strings.HasPrefix(u.session, s.name+"-") {
			return s
		}
	}
	return nil
}

// addressOf returns an address that leads to a server.
func (s *site) addressOf(server *siteServer) int {
	for address := range 1000 {
		if s.newUser(address).load("/") == server.name {
			return address
		}
	}
	s.t.Fatalf("no address leads to %s", server.name)
	return 0
}

// cookies returns those that the user has been given.
func (u *siteUser) cookies() string {
	return fmt.Sprint(u.client.Jar.Cookies(&url.URL{Scheme: "http", Host: u.site.addr, Path: "/"}))
}
