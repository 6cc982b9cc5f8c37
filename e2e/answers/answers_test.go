//go:build e2e

// Package answers holds every answer that the balancer, or a comet, gives in its own name against unmodified clients
// of each family, with their default options: whatever one is told, it is connected again by itself, has subscribed
// as its family does, and gets messages.
package answers

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

func TestMain(m *testing.M) { proc.MainWithSlots(m) }

// answer is one row: what the clients meet with. All kinds of them do at the same time: those that rest, those that
// talk, and those that come only then.
type answer struct {
	name string
	// why is the reason under which the balancer counts the answer; empty where a comet gives it, or nobody.
	why   string
	cause func(*scene)
	// within is how long the way back takes, beside the pause that a client makes by itself.
	within  time.Duration
	session fate
	secure  bool     // by https and wss
	moves   bool     // the sessions move to another comet
	pages   bool     // in pages, too, which are dear
	comet   []string // flags of a comet that the clients come to without a balancer
}

// fate is what becomes of the session that a client has.
type fate uint8

const (
	lost   fate = iota // the client makes a new one
	kept               // the client goes on with it
	either             // it may have expired
)

var answers = []answer{
	// CometD's clients pause for a second more after each failure.
	{name: "no comet is there for 15 s", why: "no_comet", cause: noComet(15 * time.Second), within: 5 * time.Second, pages: true},
	{name: "no comet is there for 5 s", cause: noComet(5 * time.Second), within: 2 * time.Second},
	{name: "no comet is there for 5 s over TLS", cause: noComet(5 * time.Second), within: 2 * time.Second, secure: true},
	{name: "the balancer is there before its comet", cause: balancerFirst, within: 2 * time.Second},
	{name: "the only comet is restarted", cause: restarted, within: 2 * time.Second},

	{name: "the comet is killed and another is there", why: "owner_down", cause: killed, within: 2 * time.Second, pages: true},
	{name: "the comet is killed over TLS", why: "owner_down", cause: killed, within: 2 * time.Second, secure: true},
	{name: "the comet is killed with requests under way", why: "comet_lost", cause: killedBusy, within: 2 * time.Second},
	{name: "the comet leaves and another is there", cause: leaves, within: 2 * time.Second, session: kept, moves: true, pages: true},
	{name: "the balancer drains the comet", cause: drained, within: 2 * time.Second, session: kept, moves: true},

	{name: "more handshakes than are admitted", why: "handshake_rate", cause: tooManyHandshakes, within: 15 * time.Second},
	{name: "more handshakes than a network may send", cause: limited("handshake-rate-prefix: 1"), within: 8 * time.Second, session: either},
	{name: "more requests than an address may send", why: "requests_per_ip", cause: limited("requests-per-ip: 1"), within: 8 * time.Second, session: either},
	{name: "more polls than the comet may have", cause: limited("comet-max-held: 1"), within: 2 * time.Second, session: either},
	{name: "more connections than the comet may have", cause: limited("comet-max-conns: 1"), within: 2 * time.Second, session: either},
	{name: "more requests than queue for the comet", why: "queue_full", cause: limited("comet-max-conns: 1\ncomet-max-queue: 1"), within: 2 * time.Second, session: either},
	{name: "more sessions than the comets may have", why: "denied", cause: full, within: 6 * time.Second},
	// Faye makes two pauses: its WebSocket was opened in vain, too.
	{name: "the comet stands still for a while", why: "timeout", cause: freezeComet, within: 7 * time.Second, session: either},

	{name: "the balancer is killed and starts anew", cause: balancerKilled, within: 2 * time.Second, session: kept},
	{name: "the balancer is stopped and starts anew", cause: balancerStopped, within: 2 * time.Second, session: kept},
	{name: "another balancer takes over", cause: balancerRelieved, within: 2 * time.Second, session: kept, pages: true},

	{name: "without a balancer: more sessions than the comet may have", cause: fullAlone, within: 6 * time.Second, session: kept, comet: []string{"--max-sessions", "30"}},
	{name: "without a balancer: more messages than wait for a client", cause: overflown, within: 2 * time.Second, session: either, comet: []string{"--max-queue", "20"}},
}

// kinds are the columns: each library over each of its transports.
var kinds = []kind{
	{"CometD JavaScript", peer.WebSocket, peer.JavaScript(), peer.JavaScript(), time.Second},
	{"CometD JavaScript", peer.LongPolling, peer.JavaScript(), peer.JavaScript(), time.Second},
	{"CometD Java", peer.WebSocket, "java-client", "java-client", time.Second},
	{"CometD Java", peer.LongPolling, "java-client", "java-client", time.Second},
	{"Faye", peer.WebSocket, "faye", "faye", 5 * time.Second},
	{"Faye", peer.LongPolling, "faye", "faye", 5 * time.Second},
}

// pages are the columns of what only pages do. Theirs have another origin than the balancer.
var pages = []kind{
	{"CometD JavaScript", peer.LongPolling, peer.JavaScript(), inBrowser, time.Second},
	{"CometD JavaScript", peer.CallbackPolling, peer.JavaScript(), inBrowser, time.Second},
	{"Faye", peer.CallbackPolling, "faye", inBrowser, 5 * time.Second},
}

func TestAnswers(t *testing.T) {
	run(t, kinds, 4, func(a *answer) bool { return !a.moves })
}

func TestAnswersInMoves(t *testing.T) {
	proc.NeedMachine(t)
	run(t, kinds, 2, func(a *answer) bool { return a.moves })
}

func TestAnswersInPages(t *testing.T) {
	proc.Repeats(t, "TestAnswers")
	proc.NeedMachine(t)
	if testenv.Race {
		t.Skip("the browser is dear, and nothing else runs here than without the race detector")
	}
	run(t, pages, 2, func(a *answer) bool { return a.pages })
}

// run plays the rows that are chosen, so many at a time. They mostly wait, but all clients of a library share
// one process, which falls seconds behind on a busy machine if it has too many.
func run(t *testing.T, kinds []kind, atOnce int, chosen func(*answer) bool) {
	t.Helper()
	rows := proc.NewGroup(t, atOnce)
	authority := tlstest.New(t)
	kinds, hosts := openHosts(t, kinds, authority)
	for i := range answers {
		if a := &answers[i]; chosen(a) {
			rows.Run(a.name, func(t *testing.T) { play(t, a, kinds, hosts, authority) })
		}
	}
	rows.Wait()
}
