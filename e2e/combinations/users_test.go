//go:build e2e && full

package combinations

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// kind is a client library with its settings. With the transport WebSocket, it falls back to long-polling if it has to.
type kind struct {
	library, transport string
	ack                bool
}

// kinds returns the clients that can work with the row's servers.
func (r row) kinds() []kind {
	all := []kind{
		{"cometd", peer.WebSocket, false}, {"cometd", peer.LongPolling, false},
		{"faye", peer.WebSocket, false}, {"faye", peer.LongPolling, false},
		{"halley", peer.WebSocket, false}, {"halley", peer.LongPolling, false},
	}
	if r.server == faye {
		return all // Faye's server has no acknowledgements.
	}
	return append(all, kind{"cometd", peer.WebSocket, true}, kind{"cometd", peer.LongPolling, true})
}

// user has one page open, from an address that nobody else has.
type user struct {
	*peer.Client
	kind
	reader *delivery.Reader
	// home had the user's first session, and server had its session after the last event.
	home, server *server
}

// gather opens users until each server has one of each kind.
func gather(s *site) (users []*user) {
	const project = "combinations"
	host := peer.StartHost(s.t, project, "")
	open := func(k kind) *user {
		o := peer.Options{
			Project: project, Library: k.library, Transport: k.transport, Ack: k.ack, Defaults: true,
			URL: s.origin + cloud.Path, Local: fmt.Sprintf("127.0.1.%d", len(users)+1),
		}
		if s.server == express {
			o.Login = s.origin + "/login"
		}
		c := host.Open(s.t, o)
		c.Subscribe(channel)
		return &user{Client: c, kind: k, reader: c.Reader(channel)}
	}
	isEverywhere := func(k kind) bool {
		lacksKind := func(one *server) bool {
			return !slices.ContainsFunc(users, func(u *user) bool { return u.kind == k && u.home == one })
		}
		return !slices.ContainsFunc(s.servers, lacksKind)
	}
	for lacking := s.kinds(); len(lacking) > 0; lacking = slices.DeleteFunc(lacking, isEverywhere) {
		if len(users)+len(lacking) > 254 {
			s.t.Fatalf("got a server without %v among %d users, want each kind at each server", lacking, len(users))
		}
		for _, k := range lacking {
			users = append(users, open(k))
		}
		newcomers := users[len(users)-len(lacking):]
		s.awaitHearing(newcomers, "the start", 1)
		for _, u := range newcomers {
			u.home = u.server
		}
	}
	return users
}

// awaitHearing waits until each user has got the message that is so far ahead, or a later one, and notes the user's server.
func (s *site) awaitHearing(users []*user, after string, ahead int) {
	s.t.Helper()
	awaited := map[*server]int{}
	for _, one := range s.servers {
		awaited[one] = one.publisher.Sent() + ahead
	}
	waiting := slices.Clone(users)
	proc.Until(s.t, proc.Patience, "all users hear after "+after, func() error {
		waiting = slices.DeleteFunc(waiting, func(u *user) bool {
			u.server = s.findSource(u, awaited)
			return u.server != nil
		})
		if len(waiting) == 0 {
			return nil
		}
		var names []string
		for _, u := range waiting {
			names = append(names, u.Name)
		}
		return fmt.Errorf("got deaf users %v, want none; the first has this story:%s", names, waiting[0].story(0))
	})
}

// findSource returns the server from which a user has got an awaited message, or nil.
func (s *site) findSource(u *user, awaited map[*server]int) *server {
	for one, number := range awaited {
		if one.comet == nil && u.reader.Highest(one.name) >= number {
			return one
		}
		if one.comet != nil && u.reader.Highest(comets) >= number && !one.comet.Ended() && one.comet.Holds(u.session()) {
			return one
		}
	}
	return nil
}

// session returns the clientId of the user's latest session.
func (u *user) session() string {
	for _, e := range slices.Backward(u.All()) {
		if isNewSession(e) {
			return e.ClientID
		}
	}
	return ""
}

func isNewSession(e peer.Event) bool { return e.Event == "handshake" && e.OK }

// story tells the last of what a user has gone through since a mark, without its requests and messages.
func (u *user) story(mark int) string {
	const shown = 12
	events := slices.DeleteFunc(u.All()[mark:], func(e peer.Event) bool { return e.Event == "request" || e.Event == "message" })
	var text strings.Builder
	for _, e := range events[max(0, len(events)-shown):] {
		details := strings.Fields(strings.Join([]string{e.Event, e.Transport, e.ClientID, e.Error}, " "))
		fmt.Fprintf(&text, "\n\t%s %s", time.UnixMilli(e.At).Format("15:04:05.000"), strings.Join(details, " "))
	}
	return text.String()
}
