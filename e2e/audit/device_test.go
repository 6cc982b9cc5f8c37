//go:build e2e

package audit

import (
	"fmt"
	"math/rand/v2"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/judge"
	"github.com/halleycomet/halley/e2e/internal/peer"
)

// device runs applications, and tells the ledger what their callbacks get. After a kill they start from what they have
// saved. No method waits for the cloud, and those below may be called while the device is frozen or dead.
type device interface {
	victim
	applications() []*application
	// subscribe adds a subscription for good, after its position if it has one.
	subscribe(*application, judge.Subscription)
	// remount ends the subscriptions and makes them again at once.
	remount(*application)
	// publish is called from another goroutine than the rest.
	publish(a *application, channel, id string)
}

// application is one client, with a network of its own.
type application struct {
	Name      string `json:"name"`
	Library   string `json:"library"`
	Transport string `json:"transport"`
	Ack       bool   `json:"ack"`
	Habit     string `json:"habit"`
	URL       string `json:"url"`
	link      *cut.Proxy
}

// The habits: when an application subscribes.
const (
	plain     = "plain"     // as its library's manual says
	staggered = "staggered" // likewise, but one subscription after the other, with pauses
	effect    = "effect"    // whenever it is connected; it unsubscribes when it is not
)

// interests are what applications subscribe to at first: channels, patterns, and both.
var interests = [][]string{
	{"/orders/eu", "/chat/lobby", "/quiet/room"},
	{"/orders/**", "/quiet/*"},
	{"/orders/**", "/orders/eu", "/chat/*"},
	{"/chat/lobby", "/chat/*", "/orders/us", "/orders/**"},
}

// newDevices gives the applications in Node the projects of CometD's client by turns.
func newDevices(s *site, l *ledger, random *rand.Rand, cometds []string, javaVariant string, withBrowser bool) []device {
	turn := random.IntN(12)
	app := func(library, transport string) *application {
		turn++
		a := &application{Library: library, Transport: transport, Ack: random.IntN(2) == 0, link: cut.New(s.t, s.balancer.addr)}
		a.Habit = []string{plain, staggered, effect}[turn%3]
		if library == "java" {
			a.Habit = plain // The extension decides when to subscribe.
		}
		a.Name, a.URL = fmt.Sprintf("%s-%s-%s-%d", library, transport, a.Habit, turn), "http://"+a.link.Addr()+cloud.Path
		s.balancer.front = append(s.balancer.front, a.link)
		return a
	}
	const socket, poll = peer.WebSocket, peer.LongPolling
	cometd := func(i int) string { return cometds[i%len(cometds)] }
	script := fetchScript(s)
	devices := []device{
		newNode(s, l, script, "nodeA", app(cometd(0), socket), app(cometd(1), poll), app(cometd(2), socket), app(cometd(3), poll),
			app("faye", socket), app("faye", poll), app("halley", socket), app("halley", poll)),
		newGoProgram(s, l, app("go", socket)),
		newNode(s, l, releasedScript(s), "nodeB", app(cometd(0), poll), app(cometd(1), socket), app(cometd(2), poll), app(cometd(3), socket),
			app("faye", socket), app("faye", poll), app("halley", poll), app("halley", socket)),
		newGoProgram(s, l, app("go", poll)),
	}
	javaApps := []*application{app("java", socket), app("java", socket), app("java", poll), app("java", poll)}
	for i, a := range javaApps {
		a.Ack = i%2 == 1
	}
	devices = append(devices, newJavaProgram(s, l, javaVariant, javaApps...))
	if withBrowser {
		devices = append(devices, newChromium(s, l, script, app("node9", socket), app("node9", poll), app("faye", socket),
			app("halley", socket), app("halley", poll)))
	}
	for _, d := range devices {
		for _, a := range d.applications() {
			for _, name := range pick(random, interests) {
				d.subscribe(a, judge.Subscription{Name: name})
			}
		}
	}
	return devices
}

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }
