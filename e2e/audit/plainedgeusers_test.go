//go:build e2e

package audit

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

const (
	// busyChannel has so many messages that a subscriber often has one that it has not yet confirmed.
	busyChannel = "/busy"
	// quietChannel has its only message after all events.
	quietChannel = "/quiet"
	// edgePause is the time between two publishes at each comet, and of each client that publishes.
	edgePause = 200 * time.Millisecond
)

// edgeUser is a listener with a network of its own, between it and nginx.
type edgeUser struct {
	listener
	network *cut.Proxy
	hasAcks bool
}

// canLose reports whether a fault can cost the user a message, and so its session.
func (u *edgeUser) canLose() bool { return u.subscription == busyChannel && !u.hasAcks }

// edgeUsers has three groups of users. While an event hits one group, the others show that it ends no further sessions.
type edgeUsers struct {
	*plainTraffic
	site   *edgeSite
	pages  []*edgeUser
	phones [2][]*edgeUser
	// isEventOn lets some pollers publish. They are silent while they return, because a publish that is refused with the
	// former session would make them give up the new one.
	isEventOn atomic.Bool
}

// startEdgeUsers returns when all users get their messages.
func startEdgeUsers(t *testing.T, site *edgeSite) *edgeUsers {
	cometd := peer.JavaScript()
	peer.Need(t, cometd)
	peer.Need(t, "faye")
	e := &edgeUsers{plainTraffic: newPlainTraffic(t, site.plainCluster), site: site}
	browser := peer.StartBrowser(t)
	var talkers []*edgeUser
	for _, project := range []string{cometd, "faye"} {
		host := peer.StartHost(t, project, "")
		socket, poller := peer.Options{Project: project, Transport: peer.WebSocket}, peer.Options{Project: project, Transport: peer.LongPolling}
		e.pages = append(e.pages, e.openKinds(browser, "page", socket)...)
		for i := range e.phones {
			e.phones[i] = slices.Concat(e.phones[i], e.openKinds(host, "phone", socket), e.openKinds(host, "phone", poller))
			if project == cometd { // Faye's client would repeat its failed publishes after its return.
				talker := e.open(host, "publishing phone", poller, busyChannel)
				e.phones[i], talkers = append(e.phones[i], talker), append(talkers, talker)
			}
		}
	}
	for _, u := range e.all() {
		u.client.Subscribed(*patience, 0, u.subscription)
	}

	for _, m := range site.comets {
		e.repeat(edgePause, func() { e.publish(m, busyChannel) })
	}
	for _, u := range talkers {
		e.repeat(edgePause, func() {
			if e.isEventOn.Load() {
				u.talk()
			}
		})
	}
	e.awaitCaughtUp("at the start")
	return e
}

// openKinds opens a busy and a quiet user, and a busy one with acknowledgements if the library has them.
func (e *edgeUsers) openKinds(host *peer.Host, device string, o peer.Options) []*edgeUser {
	users := []*edgeUser{e.open(host, device, o, busyChannel), e.open(host, "quiet "+device, o, quietChannel)}
	if o.Project != "faye" {
		o.Ack = true
		users = append(users, e.open(host, device, o, busyChannel))
	}
	return users
}

func (e *edgeUsers) open(host *peer.Host, device string, o peer.Options, channel string) *edgeUser {
	u := &edgeUser{network: cut.New(e.t, e.site.nginx), hasAcks: o.Ack}
	o.URL = "http://" + u.network.Addr() + cloud.Path
	u.listener = listener{client: host.Open(e.t, o), subscription: channel}
	u.client.Name = fmt.Sprintf("%s %d (%s)", device, e.countArrivals(), u.client.Name)
	e.subscribe(u.listener)
	return u
}

func (e *edgeUsers) all() []*edgeUser { return slices.Concat(e.pages, e.phones[0], e.phones[1]) }

// countSessions returns how many sessions each user has had so far.
func (e *edgeUsers) countSessions() map[*edgeUser]int {
	counts := map[*edgeUser]int{}
	for _, u := range e.all() {
		counts[u] = len(u.sessions())
	}
	return counts
}

// awaitMoreMessages returns when a few further messages on the busy channel have been confirmed.
func (e *edgeUsers) awaitMoreMessages() {
	e.t.Helper()
	want := len(e.messages()) + 5
	proc.Until(e.t, proc.Patience, "further messages are confirmed", func() error {
		if got := len(e.messages()); got < want {
			return fmt.Errorf("got %d, want %d", got, want)
		}
		return nil
	})
}

// awaitCaughtUp returns when each user is back, and its session has all messages that were confirmed before the call.
func (e *edgeUsers) awaitCaughtUp(when string) {
	e.t.Helper()
	messages, began := e.messages(), time.Now()
	pace := time.Tick(100 * time.Millisecond) // Each look goes through the events of all clients.
	proc.Until(e.t, proc.Patience, when+", all users are back without an untold gap", func() error {
		<-pace
		var errs []error
		for _, u := range e.all() {
			errs = append(errs, u.checkBack(began))
		}
		return errors.Join(append(errs, checkNoUntoldGaps(e.sessions(), messages))...)
	})
}

// checkBack returns an error unless the user has a subscribed session that has worked since a time. A quiet user shows that
// by a publish, because Faye's client says nothing until its held connect has a reply.
func (u *edgeUser) checkBack(since time.Time) error {
	sessions := u.sessions()
	if current := sessions[len(sessions)-1]; current.subscribed.IsZero() || !current.ended.IsZero() {
		return fmt.Errorf("%s has no subscription", u.client.Name)
	}
	isQuiet := u.subscription == quietChannel
	showsLife := func(e peer.Event) bool { return e.Event == "message" || (isQuiet && e.Event == "published" && e.OK) }
	if slices.ContainsFunc(u.client.From(since), showsLife) {
		return nil
	}
	if isQuiet {
		u.talk()
	}
	return fmt.Errorf("%s hears nothing", u.client.Name)
}

// talk publishes on a channel without subscribers.
func (u *edgeUser) talk() { u.client.Publish("/said", "1", "") }
