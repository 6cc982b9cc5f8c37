//go:build e2e

package audit

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/e2e/internal/judge"
)

// goProgram is an application of bayeux/client in this process. It has one callback for all subscriptions, and ignores
// the errors of its requests. A freeze holds up that callback until the client's queue overflows.
type goProgram struct {
	t       *testing.T
	ledger  *ledger
	app     *application
	running sync.WaitGroup

	mu     sync.Mutex
	client *client.Client // the newest
	ctx    context.Context
	cancel func()
	ended  chan struct{}
	thawed chan struct{}
	names  []string
}

func newGoProgram(s *site, l *ledger, a *application) device {
	g := &goProgram{t: s.t, ledger: l, app: a, thawed: make(chan struct{})}
	g.thaw()
	s.t.Cleanup(g.running.Wait)
	return g
}

func (g *goProgram) String() string               { return g.app.Name }
func (g *goProgram) applications() []*application { return []*application{g.app} }
func (g *goProgram) kill()                        { g.cancel() }
func (g *goProgram) thaw()                        { close(g.thawed) }

func (g *goProgram) freeze() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.thawed = make(chan struct{})
}

func (g *goProgram) start() {
	c, err := client.New(g.configure())
	if err != nil {
		g.t.Fatal(err)
	}
	if g.client != nil {
		<-g.ended
		c.ResumeFrom(g.client.Places())
	}
	ctx, cancel := context.WithCancel(g.t.Context())
	ended := make(chan struct{})
	g.mu.Lock()
	defer g.mu.Unlock()
	g.client, g.ctx, g.cancel, g.ended = c, ctx, cancel, ended
	g.running.Go(func() {
		defer close(ended)
		if err := c.Run(ctx); err != nil {
			g.t.Errorf("%s has given up: %v", g, err)
		}
	})
}

func (g *goProgram) configure() client.Config {
	cfg := client.DefaultConfig(g.app.URL)
	cfg.Durable, cfg.Transports, cfg.MaxQueue = true, []client.Transport{client.Transport(g.app.Transport)}, 4<<10
	cfg.MaxNetworkDelay, cfg.BackoffMax, cfg.DisconnectTimeout = maxNetworkDelay, 2*time.Second, time.Millisecond
	cfg.OnRetry = func(err error) { g.ledger.trace.Println(g, "retries:", err) }
	cfg.OnGap = func(gap resume.Gap) {
		g.ledger.addEvent(g.app.Name, judge.Event{Channel: gap.Subscription, Gap: string(gap.Reason)})
	}
	cfg.OnMessage = g.takeMessage
	cfg.OnHandshake = func(client.Reply) {
		g.ledger.sessions.Add(1)
		switch g.app.Habit {
		case plain:
			g.send(client.SubscribeRequest(g.listNames()...))
		case staggered:
			g.running.Go(func() {
				pace := time.Tick(300 * time.Millisecond)
				for _, name := range g.listNames() {
					g.send(client.SubscribeRequest(name))
					<-pace
				}
			})
		}
	}
	if g.app.Habit == effect {
		cfg.OnConnect = func() { g.send(client.SubscribeRequest(g.listNames()...)) }
		cfg.OnBreak = func(error) { g.send(client.UnsubscribeRequest(g.listNames()...)) }
		cfg.OnDisconnect = cfg.OnBreak
	}
	return cfg
}

func (g *goProgram) takeMessage(m *bayeux.Message) {
	g.ledger.addEvent(g.app.Name, judge.Event{Channel: m.Channel, ID: m.Data.Text()})
	g.mu.Lock()
	thawed := g.thawed
	g.mu.Unlock()
	select {
	case <-thawed:
	case <-g.t.Context().Done():
	}
}

func (g *goProgram) listNames() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.names)
}

func (g *goProgram) send(reqs ...client.Request) {
	g.mu.Lock()
	c, ctx := g.client, g.ctx
	g.mu.Unlock()
	replies, err := c.Batch(ctx, reqs)
	g.ledger.trace.Println(g, "out", reqs, err)
	for i, reply := range replies {
		g.ledger.trace.Println(g, "in", reply.Raw)
		switch {
		case !reply.Successful:
		case reqs[i].Data != "":
			g.ledger.confirmPublish(reqs[i].Data.Text(), 0)
		case reply.Channel == bayeux.MetaSubscribe:
			for _, name := range reqs[i].Subscription {
				g.ledger.confirmSubscription(g.app.Name, name)
			}
		}
	}
}

func (g *goProgram) subscribe(_ *application, s judge.Subscription) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.client != nil {
		// To begin ahead of an overlapping subscription would be to ask for newer messages before older ones.
		for name, place := range g.client.Places() {
			if bayeux.Covers(name, s.Name) || bayeux.Covers(s.Name, name) {
				s.After = min(s.After, place.Position)
			}
		}
		g.client.ResumeAfter(s.Name, s.After)
		g.running.Go(func() { g.send(client.SubscribeRequest(s.Name)) })
	}
	g.names = append(g.names, s.Name)
	g.ledger.addSubscription(g.app.Name, s)
}

func (g *goProgram) remount(*application) {
	names := g.listNames()
	g.running.Go(func() { g.send(client.UnsubscribeRequest(names...), client.SubscribeRequest(names...)) })
}

func (g *goProgram) publish(_ *application, channel, id string) {
	g.running.Go(func() { g.send(client.PublishRequest(channel, bayeux.String(id))) })
}
