//go:build e2e && full

package combinations

import (
	"slices"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
)

const (
	// aftermath is how many messages later the users must hear. An event can cost a session only some seconds after its end.
	aftermath = int(3 * time.Second / pause)
	// A user spins if it sends more than spareRequests, and maxRate for each second. Polls and clicks make two a second.
	spareRequests = 20
	maxRate       = 4
)

// exception is a documented limit, because of which a user may lose its session and its login.
type exception struct {
	page    string
	applies func(r row, e event, u standing) bool
}

var exceptions = []exception{
	{
		// An address leads to its usual server again when that returns. A WebSocket notices it only when it reconnects.
		page: "docs/reference/existing-servers.md#clients-without-cookies",
		applies: func(r row, e event, u standing) bool {
			reconnects := e.returning == u.home || (e.isHandover && u.hasWebSocket)
			return r.routing == byAddress && u.server != u.home && reconnects
		},
	},
	{
		// The cookie and the address of a WebSocket that was moved still lead to its former server.
		page: "docs/reference/balancer-restarts.md#restart-the-balancer",
		applies: func(r row, e event, u standing) bool {
			wasMoved := u.hasWebSocket && u.sessions > 1
			return r.server != comets && e.isHandover && wasMoved
		},
	},
}

// standing is the state of a user before an event.
type standing struct {
	home, server *server
	hasWebSocket bool
	// These count the user's events, sessions and duplicated messages so far.
	mark, sessions, duplicated int
}

func (u *user) standing() standing {
	v := u.reader.Judge()
	before := standing{home: u.home, server: u.server, mark: u.Mark(), sessions: v.Sessions, duplicated: len(v.Duplicated)}
	for _, e := range u.All() {
		if e.Event == "request" {
			before.hasWebSocket = e.Transport == peer.WebSocket
		}
	}
	return before
}

// play causes an event, waits until all users hear again, and judges what each has gone through.
func play(s *site, users []*user, e event) {
	before := map[*user]standing{}
	for _, u := range users {
		before[u] = u.standing()
	}
	began := time.Now()
	e.cause()
	s.awaitHearing(users, e.name, aftermath)
	took := time.Since(began)
	s.t.Logf("%s began at %s, and all %d users heard after %.1f s", e.name, began.Format("15:04:05.000"), len(users), took.Seconds())
	for _, u := range users {
		judgeTraffic(s, e, u, before[u], took)
		judgeLosses(s, e, u, before[u])
	}
}

func judgeTraffic(s *site, e event, u *user, before standing, took time.Duration) {
	limit := spareRequests + int(maxRate*took.Seconds())
	if got := u.countSince(before.mark, named("request")); got > limit {
		s.t.Errorf("%s: %s spins: got %d requests, want at most %d%s", e.name, u.Name, got, limit, u.story(before.mark))
	}
	if got := u.reader.Judge().Duplicated[before.duplicated:]; len(got) > 0 {
		s.t.Errorf("%s: %s got %v twice, want each message once%s", e.name, u.Name, got, u.story(before.mark))
	}
	if u.server == e.leaving {
		s.t.Errorf("%s: %s still has its session at %s, want it at another server", e.name, u.Name, u.server.name)
	}
}

func judgeLosses(s *site, e event, u *user, before standing) {
	sessions, logins := u.countSince(before.mark, isNewSession), u.countSince(before.mark, named("login"))
	isVictim := before.server == e.leaving
	if isVictim || sessions+logins == 0 {
		return
	}
	if i := slices.IndexFunc(exceptions, func(x exception) bool { return x.applies(s.row, e, before) }); i >= 0 {
		s.t.Logf("%s: %s has lost its session or login, as %s allows", e.name, u.Name, exceptions[i].page)
		return
	}
	s.t.Errorf("%s: %s of the %s server got %d new sessions and %d new logins, want none%s",
		e.name, u.Name, before.server.name, sessions, logins, u.story(before.mark))
}

func (u *user) countSince(mark int, matches func(peer.Event) bool) int {
	return len(slices.DeleteFunc(u.All()[mark:], func(e peer.Event) bool { return !matches(e) }))
}

func named(name string) func(peer.Event) bool {
	return func(e peer.Event) bool { return e.Event == name }
}
