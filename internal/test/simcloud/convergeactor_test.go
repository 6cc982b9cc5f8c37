package simcloud_test

import (
	"fmt"
	"sync"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// resident is a user who is on all comets.
const resident = "resident"

// actor is the program on one run of a comet. Its sessions are local ones: those stay when the comet steps back, so
// they hear everything that reaches it.
type actor struct {
	*simcloud.Comet
	cloud   *simcloud.Cloud
	id      string
	users   map[string]*comet.LocalSession
	sent    int
	objects *objects // nil: it has none

	mu    sync.Mutex
	last  map[[2]string]int // the last number, by sender and channel
	heard map[string]int    // how many messages, by sender
}

func newActor(c *simcloud.Cloud, k *simcloud.Comet) *actor {
	a := &actor{
		Comet: k, cloud: c, id: k.Name() + "/" + string(k.Server.Tag()),
		users: map[string]*comet.LocalSession{}, last: map[[2]string]int{}, heard: map[string]int{},
	}
	session := a.login(resident)
	a.must(session.Subscribe("/chat", a.hear))
	a.must(session.Subscribe("/private", a.hear))
	return a
}

func (a *actor) must(err error) {
	a.cloud.Helper()
	if err != nil {
		a.cloud.Fatalf("%s: %v", a.Name(), err)
	}
}

func (a *actor) login(user string) *comet.LocalSession {
	session := a.Server.NewLocalSession()
	a.must(session.Handshake(""))
	session.Session().SetAttribute("halley.missed", true) // A gap spares a session that seems to await its end already.
	a.must(a.Seti().Associate(user, session.Session()))
	a.users[user] = session
	return session
}

// send sends the next number to all comets twice: as a publish, and as a message to a user.
func (a *actor) send() {
	a.sent++
	data := fmt.Sprint(a.id, " ", a.sent)
	a.must(a.users[resident].Publish("/chat", data))
	a.must(a.Seti().Send("/private", data, resident))
}

func (a *actor) hear(m *bayeux.Message) {
	var from string
	var n int
	_, err := fmt.Sscan(m.Data.Text(), &from, &n)
	a.mu.Lock()
	defer a.mu.Unlock()
	stream := [2]string{from, m.Channel}
	if err != nil || n <= a.last[stream] {
		a.cloud.Errorf("%s got %s on %s after number %d", a.id, m.Data, m.Channel, a.last[stream])
	}
	a.last[stream] = n
	a.heard[from]++
}

// missed returns how many messages of another actor have not arrived.
func (a *actor) missed(from *actor) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return 2*from.sent - a.heard[from.id]
}

// change lets some users come or go.
func (a *actor) change() {
	for range 3 {
		user := fmt.Sprint("user-", a.cloud.Rand.IntN(20))
		if session := a.users[user]; session != nil {
			a.must(session.Disconnect())
			delete(a.users, user)
		} else {
			a.login(user)
		}
	}
}
