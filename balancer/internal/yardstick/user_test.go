package yardstick

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/halleycomet/halley/internal/sleep"
)

const (
	// patience is how long a client waits for a response, beyond the time for which it may be held.
	patience   = 10 * time.Second
	retryPause = time.Second
)

// user visits pages, each of which wants a Bayeux session. Half of the users stay on their first page, and the others keep opening
// new ones.
type user struct {
	world  *world
	number int
	conn   connection
	met    outcome

	hasHome bool

	// These belong to the present page.
	needsPage   bool
	session     string
	isConnected bool
}

func newUser(w *world, number int, address string) *user {
	return &user{world: w, number: number, conn: connection{
		world:  w,
		header: http.Header{"X-Forwarded-For": {address}, userHeader: {strconv.Itoa(number)}, "User-Agent": {"Mozilla/5.0"}},
		web:    http.Client{Transport: &http.Transport{DialContext: w.host(usersHost).DialContext}},
	}}
}

func staysOnPage(user int) bool { return user%2 == 0 }

// isAlwaysNew reports whether each visit of a user is that of a new visitor.
func (s site) isAlwaysNew(user int) bool { return s.isBusy && user == 1 }

func (u *user) visitTime() time.Duration {
	switch {
	case staysOnPage(u.number):
		return time.Hour
	case u.world.site.isBusy:
		return 3 * time.Second
	}
	return 5 * time.Second
}

// live makes visits until the world ends.
func (u *user) live(arrival time.Time) outcome {
	defer u.conn.web.CloseIdleConnections()
	next := arrival
	for visit := 0; sleep.For(u.world.ctx, time.Until(next)); visit++ {
		if visit == 0 || u.world.site.isAlwaysNew(u.number) {
			u.conn.emptyJar()
		}
		for time.Until(next) < time.Second { // The last visit may have overrun.
			next = next.Add(u.visitTime())
		}
		// Every second page comes from the cache, so that some handshakes are the first to meet a fault.
		isCached := u.conn.login() != "" && !u.met.pageWait.isRunning() && (visit+u.number/2)%2 == 1
		u.needsPage = u.world.site.client.logsIn && !isCached
		u.visit(next)
	}
	if u.session != "" && !u.world.servers[serverOf(u.session)].process.Load().knows(u.session) {
		u.loseSession() // Nobody has told the user yet.
	}
	u.met.endRun()
	return u.met
}

// visit stays on a page until it is time to leave, and the latest attempt has ended.
func (u *user) visit(leaveAt time.Time) {
	defer u.conn.closeSocket()
	u.session = ""
	u.isConnected = false
	u.met.sessionWait.start(time.Now())
	for !u.isOver(leaveAt) {
		var succeeded bool
		switch {
		case u.needsPage:
			succeeded = u.loadPage()
		case u.session == "":
			succeeded = u.handshake()
		case !u.isConnected:
			succeeded = u.firstConnect()
		default:
			succeeded = u.poll(leaveAt)
		}
		if !succeeded {
			sleep.For(u.world.ctx, retryPause)
		}
	}
}

func (u *user) isOver(leaveAt time.Time) bool {
	runEnd, _ := u.world.ctx.Deadline()
	return !time.Now().Before(leaveAt) || !time.Now().Before(runEnd)
}

// loadPage reports whether the page was the application's. A maintenance page ends the wait for a page too.
func (u *user) loadPage() bool {
	u.met.pageWait.start(time.Now())
	formerLogin := u.conn.login()
	page := u.conn.getPage(patience)
	if page != "" {
		u.met.pageWait.stop()
	}
	if formerLogin != "" && u.conn.login() != formerLogin {
		u.met.lostLogins++
	}
	if page != applicationText {
		return false
	}
	u.needsPage = false
	u.conn.closeSocket() // It has the cookies of the former page.
	return true
}

func (u *user) handshake() bool {
	const format = `{"id":"1","channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling",%q]}`
	reply := u.conn.send(patience, fmt.Sprintf(format, u.world.site.client.otherTransport))
	u.needsPage = reply.Error == errorDenied
	u.session = reply.ClientID
	if u.session != "" && !u.hasHome {
		u.met.home = serverOf(u.session)
		u.hasHome = true
	}
	return u.session != ""
}

// firstConnect sends the connect that follows a handshake or a failure. It asks for a prompt reply.
func (u *user) firstConnect() bool {
	succeeded := u.connect(patience, `,"advice":{"timeout":0}`)
	if succeeded {
		u.met.sessionWait.stop()
	}
	return succeeded
}

// connect sends a connect with further fields.
func (u *user) connect(timeout time.Duration, fields string) bool {
	reply := u.conn.send(timeout, fmt.Sprintf(`{"id":"1","channel":"/meta/connect","clientId":%q%s}`, u.session, fields))
	u.isConnected = reply.Successful
	u.needsPage = reply.Error == errorDenied && !u.world.site.repeatsRefusedConnects
	if strings.HasPrefix(reply.Error, "402") {
		u.loseSession()
	}
	return u.isConnected
}

func (u *user) loseSession() {
	u.session = ""
	if staysOnPage(u.number) { // Whether the others notice a loss before they leave is chance.
		u.met.lostSessions++
	}
}

// poll sends a connect that the server holds. It is no failure if the user leaves meanwhile.
func (u *user) poll(leaveAt time.Time) bool {
	began := time.Now()
	server := u.world.servers[serverOf(u.session)]
	succeeded := u.connect(min(u.world.site.pollTime()+patience, time.Until(leaveAt)), "") || u.isOver(leaveAt)

	// A frozen server delivers nothing, although the poll seems to be held.
	if from, to, freezes := server.freezeTime(); freezes && from.Before(time.Now()) && to.After(began) {
		u.met.sessionWait.start(slices.MaxFunc([]time.Time{from, began}, time.Time.Compare))
		if !to.After(time.Now()) {
			u.met.sessionWait.stopAt(to)
		}
	}
	if !succeeded {
		u.met.sessionWait.start(time.Now())
	}
	return succeeded
}
