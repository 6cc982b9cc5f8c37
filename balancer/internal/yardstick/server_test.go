package yardstick

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/sleep"
)

const (
	bayeuxPath = "/cometd"
	healthPath = "/health"
	pagePath   = "/page"

	applicationText = "the application"
	maintenanceText = "sorry"

	loginCookie = "sid"
	loginTime   = time.Hour
	// maxInterval is how long a session outlives its poll.
	maxInterval = 10 * time.Second

	errorDenied         = "403::denied"
	errorUnknownSession = "402::session_unknown"
)

// server is an application server with pages and a Bayeux endpoint, or else a maintenance page.
type server struct {
	world  *world
	number int

	process   atomic.Pointer[process]
	isFailing atomic.Bool
}

func (s *server) name() string { return fmt.Sprint("s", s.number) }

func (s *server) isBackup() bool { return s.number == s.world.site.servers }

func (s *server) isMaintenancePage() bool {
	return s.isBackup() && s.world.site.backup == maintenancePage
}

// fault returns what the server suffers now.
func (s *server) fault() fault {
	if s.isFailing.Load() {
		return s.world.site.fault
	}
	return fault{}
}

func (s *server) start() {
	p := newProcess(s.world.ctx, s.number)
	s.process.Store(p)
	serve(p.ctx, s.world.listen(s.name()), s.respond)
}

// faultAt returns when the site's fault begins at this server, if it hits this one.
func (s *server) faultAt() time.Time {
	return s.world.faultAt.Add(time.Duration(s.number) * s.world.site.stagger)
}

// freezeTime returns when the server is frozen, if it ever is.
func (s *server) freezeTime() (from, to time.Time, freezes bool) {
	site := s.world.site
	return s.faultAt(), s.faultAt().Add(site.lasts), site.fault.freezes && site.hits(s.number)
}

// suffer plays the site's fault.
func (s *server) suffer() {
	site := s.world.site
	time.Sleep(time.Until(s.faultAt()))
	s.isFailing.Store(true)
	if site.fault.kills {
		s.process.Load().kill()
	}
	if !sleep.For(s.world.ctx, site.lasts+time.Millisecond) { // A fault that lasts the whole run must not end just before it.
		return
	}
	s.isFailing.Store(false)
	if site.fault.kills {
		s.start()
	}
}

// awaitThaw waits while the server is frozen, but no longer than limit.
func (s *server) awaitThaw(limit time.Duration) {
	end := time.Now().Add(limit)
	for s.fault().freezes && time.Now().Before(end) && s.world.ctx.Err() == nil {
		sleep.For(s.world.ctx, 250*time.Millisecond)
	}
}

func (s *server) respond(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.awaitThaw(wholeRun)
	isCheck := r.Header.Get(userHeader) == ""
	switch {
	case s.isMaintenancePage() && r.URL.Path == bayeuxPath:
		w.WriteHeader(http.StatusMethodNotAllowed)
	case s.isMaintenancePage():
		writePage(w, maintenanceText)
	case s.fault().status != 0:
		w.WriteHeader(s.fault().status)
	case isCheck && s.isBadCheck(r):
		w.WriteHeader(http.StatusInternalServerError)
	case r.URL.Path == healthPath:
		if s.fault().failsHealthPage {
			w.WriteHeader(http.StatusInternalServerError)
		}
	case r.URL.Path == pagePath:
		s.servePage(w, r)
	case s.isTurnedAway(r, isCheck):
		w.WriteHeader(http.StatusUnauthorized)
	case websocket.IsWebSocketUpgrade(r):
		s.serveWebSocket(w, r)
	default:
		w.Header().Set("Content-Type", "application/json")
		w.Write(s.reply(r, body))
	}
}

// isTurnedAway reports whether a login filter refuses a request to the Bayeux endpoint.
func (s *server) isTurnedAway(r *http.Request, isCheck bool) bool {
	if isCheck {
		return s.world.site.backup == backupBehindLogin
	}
	return s.world.site.filtersUsers && !s.process.Load().knows(cookieOf(r, loginCookie))
}

// isBadCheck reports whether a check fails although nothing is wrong with the server. The balancer's first checks pass.
func (s *server) isBadCheck(r *http.Request) bool {
	site := s.world.site
	isConfiguredCheck := (r.URL.Path == healthPath) == (site.check == checkHealthPage)
	hasBegun := time.Until(s.world.faultAt) < calmTime-time.Second
	return site.hasBadCheck && isConfiguredCheck && hasBegun
}

// servePage logs the user in, unless the server knows the user's login.
func (s *server) servePage(w http.ResponseWriter, r *http.Request) {
	if s.fault().failsPages {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	if p := s.process.Load(); !p.renew(cookieOf(r, loginCookie), loginTime) {
		http.SetCookie(w, &http.Cookie{Name: loginCookie, Value: p.create(loginTime), Path: "/"})
	}
	writePage(w, applicationText)
}

func writePage(w http.ResponseWriter, text string) {
	w.Header().Set("Content-Type", "text/html")
	io.WriteString(w, text)
}

func (s *server) serveWebSocket(w http.ResponseWriter, r *http.Request) {
	var upgrader websocket.Upgrader
	conn, err := upgrader.Upgrade(w, r, w.Header())
	if err != nil {
		return
	}
	defer conn.Close()
	context.AfterFunc(s.process.Load().ctx, func() { conn.Close() })
	for {
		_, body, err := conn.ReadMessage()
		if err != nil {
			return
		}
		conn.WriteMessage(websocket.TextMessage, s.reply(r, body))
	}
}

// reply returns the reply to a handshake or a connect. r has the cookies.
func (s *server) reply(r *http.Request, body []byte) []byte {
	messages, _ := bayeux.Parse(body)
	if len(messages) == 0 {
		return nil
	}
	m := messages[0]
	p := s.process.Load()
	s.awaitThaw(wholeRun)
	var result string
	if m.Channel == bayeux.MetaHandshake {
		result = s.handshake(p, r)
	} else {
		result = s.connect(p, &m)
	}
	s.awaitThaw(wholeRun)
	if p.ctx.Err() != nil {
		return nil
	}
	return fmt.Appendf(nil, `[{"id":"1","channel":%q,%s}]`, m.Channel, result)
}

func (s *server) handshake(p *process, r *http.Request) (result string) {
	switch {
	case s.fault().failsHandshakes:
		return failure("500::database")
	case s.world.site.client.logsIn && !p.renew(cookieOf(r, loginCookie), loginTime):
		return failure(errorDenied)
	}
	return fmt.Sprintf(`"successful":true,"clientId":%q`, p.create(maxInterval))
}

// connect holds a connect, unless its advice asks for a prompt reply.
func (s *server) connect(p *process, m *bayeux.Message) (result string) {
	pollTime := s.world.site.pollTime()
	if !p.renew(m.ClientID, pollTime+maxInterval) {
		return failure(errorUnknownSession)
	}
	if m.Advice == "" {
		sleep.For(p.ctx, pollTime)
	}
	return `"successful":true`
}

func failure(bayeuxError string) string {
	return fmt.Sprintf(`"successful":false,"error":%q`, bayeuxError)
}
