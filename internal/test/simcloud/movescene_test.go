package simcloud_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// moveScene is a cloud in which each comet publishes numbers in three ways, so that the rule of moves can be checked: within
// one session, a client gets the numbers of each feed without a gap, a duplicate or a change of order.
type moveScene struct {
	*simcloud.Cloud
	policy  *movePolicy
	options []func(*simcloud.CometConfig) // of its comets

	pause         atomic.Int64 // between two numbers of a feed
	feeds         []*feed
	firstSessions map[*simcloud.Client]string
	// hasRacingResponses is set if a client that polls sends other requests, as it also does in each new session. Their
	// responses carry messages too, and may overtake a poll's, with or without a move.
	hasRacingResponses bool
}

// The channels of a moveScene. Each client subscribes to the first two, and has the same user.
const (
	plainChannel   = "/plain"
	durableChannel = "/durable"
	userChannel    = "/service/user"
	sceneUser      = "alice"
)

// feed is the numbers that one start of one comet publishes on one channel.
type feed struct {
	name, channel string
	comet         *simcloud.Comet
	stop          func()
	// Read these after stop.
	last      int
	published []time.Time // when each number was published, from 1
	isBroken  bool        // its comet was killed or cut off, so that any client may lack its end
}

// movePolicy allows everything, and tells a test when a move begins.
type movePolicy struct {
	onSave         func(*comet.Session)
	refusesLogins  bool
	refusedChannel string
	mu             sync.Mutex
}

func (p *movePolicy) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (*movePolicy) CanHandshake(*comet.Session, *comet.Message) comet.Decision { return comet.Allow() }
func (*movePolicy) CanCreate(*comet.Session, string, *comet.Message) comet.Decision {
	return comet.Allow()
}

func (*movePolicy) CanPublish(*comet.Session, string, *comet.Message) comet.Decision {
	return comet.Allow()
}

func (p *movePolicy) CanSubscribe(_ *comet.Session, channel string, _ *comet.Message) comet.Decision {
	p.mu.Lock()
	defer p.mu.Unlock()
	if channel == p.refusedChannel {
		return comet.Deny("")
	}
	return comet.Allow()
}

func (p *movePolicy) SaveLogin(s *comet.Session) (string, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.onSave != nil {
		p.onSave(s)
	}
	return sceneUser, true
}

func (p *movePolicy) RestoreLogin(_ *comet.Session, login string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return login == sceneUser && !p.refusesLogins
}

// newMoveScene starts comets and one balancer.
func newMoveScene(c *simcloud.Cloud, comets int) *moveScene {
	s := &moveScene{Cloud: c, policy: new(movePolicy), firstSessions: map[*simcloud.Client]string{}}
	withPolicy := func(cfg *simcloud.CometConfig) {
		cfg.Setup = func(server *comet.Server) { server.SetPolicy(s.policy) }
	}
	s.options = []func(*simcloud.CometConfig){withPolicy, simcloud.Durable(durableChannel)}
	c.AddComets(comets, s.options...)
	c.AddBalancer()
	return s
}

// addClients starts clients of a balancer, of each kind in turn.
func (s *moveScene) addClients(n int) (added []*simcloud.Client) {
	for range n {
		added = append(added, s.addClient(clientKinds[len(s.Clients)%len(clientKinds)]))
	}
	s.settleUsers()
	return added
}

// clientKind is a way in which a client may talk to its comet.
type clientKind struct {
	name      string
	transport client.Transport
	option    func(*client.Config)
}

var clientKinds = []clientKind{
	{"polls", client.LongPolling, func(*client.Config) {}},
	{"WebSocket", client.WebSocket, func(*client.Config) {}},
	{"polls with positions", client.LongPolling, simcloud.Resume},
	{"WebSocket with positions", client.WebSocket, simcloud.Resume},
	{"polls with acknowledgements", client.LongPolling, func(cfg *client.Config) { cfg.Resume = true }},
	{"WebSocket with acknowledgements", client.WebSocket, func(cfg *client.Config) { cfg.Resume = true }},
}

func (s *moveScene) addClient(kind clientKind) *simcloud.Client {
	b := s.Balancers[len(s.Clients)%len(s.Balancers)]
	// In virtual time the balancer closes a WebSocket that it would otherwise keep, so the client's pause is part of the move.
	returnsSoon := func(cfg *client.Config) { cfg.BackoffMin = 10 * time.Millisecond }
	return b.AddClient(kind.transport, []string{plainChannel, durableChannel}, kind.option, returnsSoon)
}

// settleUsers lets the cloud settle, and gives each client's session the user.
func (s *moveScene) settleUsers() {
	s.Settle()
	for _, k := range s.Clients {
		s.firstSessions[k] = k.ClientID()
		if at := k.Comet(); at != nil && at.Server.Session(k.ClientID()) != nil {
			if err := at.Seti().Associate(sceneUser, at.Server.Session(k.ClientID())); err != nil {
				s.Fatal(err)
			}
		}
	}
	time.Sleep(time.Second)
}

// feedFrom has comets publish until stopFeeds.
func (s *moveScene) feedFrom(pause time.Duration, comets ...*simcloud.Comet) {
	s.pause.Store(int64(pause))
	for _, k := range comets {
		for _, channel := range []string{plainChannel, durableChannel, userChannel} {
			s.startFeed(k, channel)
		}
	}
}

func (s *moveScene) startFeed(k *simcloud.Comet, channel string) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	f := &feed{name: fmt.Sprintf("%s#%d", k.Name(), len(s.feeds)), channel: channel, comet: k}
	f.stop = func() {
		cancel()
		running.Wait()
	}
	s.feeds = append(s.feeds, f)
	s.Cleanup(f.stop)
	server, users := k.Server, k.Seti()
	running.Go(func() {
		for ctx.Err() == nil {
			text := fmt.Sprint(f.name, " ", f.last+1)
			var err error
			if channel == userChannel {
				err = users.Send(channel, text, sceneUser)
			} else {
				parsed, _ := bayeux.Parse(fmt.Appendf(nil, `{"channel":%q,"data":%q}`, channel, text))
				_, err = server.Publish(context.Background(), &parsed[0], "")
			}
			if err != nil {
				return
			}
			f.last++
			f.published = append(f.published, time.Now())
			time.Sleep(time.Duration(s.pause.Load()))
		}
	})
}

// stopFeeds ends the feeds of some comets.
func (s *moveScene) stopFeeds(comets ...*simcloud.Comet) {
	for _, f := range s.feeds {
		if slices.Contains(comets, f.comet) {
			f.stop()
		}
	}
}

// breakFeeds says that the end of these comets' feeds may be lost.
func (s *moveScene) breakFeeds(comets ...*simcloud.Comet) {
	for _, f := range s.feeds {
		f.isBroken = f.isBroken || slices.Contains(comets, f.comet)
	}
}

// received returns the numbers of a feed that a client has got, by session.
func (f *feed) received(k *simcloud.Client) map[string][]int {
	got := map[string][]int{}
	for _, m := range k.Messages(f.channel) {
		if name, number, _ := strings.Cut(m.Data.Text(), " "); name == f.name {
			n, _ := strconv.Atoi(number)
			got[m.Session] = append(got[m.Session], n)
		}
	}
	return got
}

// precedesSubscribe reports whether a plain message was published before a session's subscribe was confirmed. The session is
// not owed such a message, but gets those that a link still carries for an earlier subscriber, such as a move that has failed.
func (f *feed) precedesSubscribe(number int, k *simcloud.Client, session string) bool {
	return f.channel == plainChannel && f.published[number-1].Before(k.SubscribedAt(session))
}

// finish stops the feeds and checks the rule for clients that were there from the beginning. One that has not handshaken
// again must have got everything.
func (s *moveScene) finish(clients ...*simcloud.Client) {
	s.Helper()
	s.Settle()
	time.Sleep(time.Second)
	s.stopFeeds(s.Comets...)
	time.Sleep(2 * time.Second)
	s.Settle()
	for _, k := range clients {
		for _, f := range s.feeds {
			got := f.received(k)
			for session, numbers := range got {
				isFirstSession := session == s.firstSessions[k]
				if (s.hasRacingResponses || !isFirstSession) && k.Transport == client.LongPolling {
					slices.Sort(numbers)
				}
				for i := 1; i < len(numbers); i++ {
					isGap := numbers[i] > numbers[i-1]+1
					if isGap && !isFirstSession && f.precedesSubscribe(numbers[i]-1, k, session) {
						continue
					}
					if numbers[i] != numbers[i-1]+1 {
						s.Errorf("%s got %d after %d from %s on %s, in session %s", k.Name(), numbers[i], numbers[i-1], f.name, f.channel, session)
						break
					}
				}
			}
			if n := len(got[k.ClientID()]); k.Handshakes() == 1 && !f.isBroken && n != f.last {
				s.Errorf("%s got %d of %d from %s on %s, and was not told to handshake", k.Name(), n, f.last, f.name, f.channel)
			}
		}
	}
}

// expectContinued fails the test if a client has handshaken again.
func (s *moveScene) expectContinued(clients ...*simcloud.Client) {
	s.Helper()
	for _, k := range clients {
		if k.Handshakes() != 1 {
			s.Errorf("%s (%s) has begun %d sessions", k.Name(), k.Transport, k.Handshakes())
		}
	}
}

// drain has the first balancer drain a comet, and waits until it has no clients.
func (s *moveScene) drain(k *simcloud.Comet) {
	s.Helper()
	s.beginDrain(k)
	s.Until(k.Name()+" is drained", func() bool {
		d := s.Balancers[0].StatusOf(k).Drain
		return d != nil && d.Done && k.Server.Sessions() == 0
	})
}

func (s *moveScene) beginDrain(k *simcloud.Comet) {
	if err := s.Balancers[0].Drain(k.Name(), false); err != nil {
		s.Fatal(err)
	}
}
