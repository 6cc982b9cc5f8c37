//go:build e2e

package audit

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

const (
	arrivalPause = 100 * time.Millisecond
	publishPause = 60 * time.Millisecond // at each comet
	// channelsPerGroup is how many channels one pattern matches.
	channelsPerGroup = 4
)

// plainTraffic has clients arrive, and publishes through the API of each comet. Each arrival brings a new channel, which
// the links have to subscribe to. Most messages go to the newest channels, so the older sessions are mostly quiet. A comet
// that ended sessions without need would hit those.
type plainTraffic struct {
	t       *testing.T
	cluster *plainCluster
	// repeat does something at intervals until stop, which returns when the last publish has its response.
	repeat     func(pause time.Duration, action func())
	stop       func()
	lastNumber atomic.Int64

	mu        sync.Mutex
	listeners []listener     // guarded by mu
	confirmed []plainMessage // guarded by mu
}

// listener is a client with one subscription, which it renews in each session.
type listener struct {
	client       *peer.Client
	comet        *plainComet // nil if a balancer chooses
	subscription string
}

// plainMessage is a confirmed publish. Its data is a number.
type plainMessage struct {
	channel, data, comet string
	sent, confirmed      time.Time
}

// newPlainTraffic has no listeners yet, and publishes nothing.
func newPlainTraffic(t *testing.T, cluster *plainCluster) *plainTraffic {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	p := &plainTraffic{t: t, cluster: cluster, stop: func() { cancel(); running.Wait() }}
	p.repeat = func(pause time.Duration, action func()) {
		running.Go(func() {
			for pace := time.Tick(pause); ctx.Err() == nil; <-pace {
				action()
			}
		})
	}
	return p
}

func startPlainTraffic(t *testing.T, cluster *plainCluster, seed uint64) *plainTraffic {
	hosts := map[string]*peer.Host{}
	for _, project := range []string{peer.JavaScript(), "faye"} {
		hosts[project] = peer.StartHost(t, project, "")
	}
	p := newPlainTraffic(t, cluster)

	// The faults begin when both libraries are loaded.
	arrivals := rand.New(rand.NewPCG(seed, 1))
	for _, project := range []string{peer.JavaScript(), "faye"} {
		p.addListener(arrivals, hosts[project], project).Connected(proc.Patience, 0)
	}
	p.repeat(arrivalPause, func() {
		project := pick(arrivals, []string{peer.JavaScript(), "faye"})
		p.addListener(arrivals, hosts[project], project)
	})
	for i, m := range cluster.comets {
		random := rand.New(rand.NewPCG(seed, uint64(2+i)))
		p.repeat(publishPause, func() { p.publish(m, p.drawChannel(random)) })
	}
	return p
}

func nameGroup(arrival int) string   { return fmt.Sprintf("/group%d/", arrival/channelsPerGroup) }
func nameChannel(arrival int) string { return fmt.Sprint(nameGroup(arrival), arrival) }

func (p *plainTraffic) countArrivals() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.listeners)
}

func (p *plainTraffic) addListener(random *rand.Rand, host *peer.Host, project string) *peer.Client {
	arrival := p.countArrivals()
	channel, group := nameChannel(arrival), nameGroup(arrival)
	l := listener{
		comet:        pick(random, p.cluster.comets),
		subscription: pick(random, []string{channel, channel, channel, channel, group + "*", group + "**"}),
	}
	l.client = host.Open(p.t, peer.Options{
		Project:   project,
		URL:       "http://" + l.comet.addr + cloud.Path,
		Transport: pick(random, []string{peer.WebSocket, peer.LongPolling}),
	})
	l.client.Name += " at " + l.comet.name
	p.subscribe(l)
	return l.client
}

func (p *plainTraffic) subscribe(l listener) {
	l.client.Subscribe(l.subscription)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listeners = append(p.listeners, l)
}

func (p *plainTraffic) drawChannel(random *rand.Rand) string {
	arrivals := p.countArrivals()
	newest := min(pick(random, []int{5, 20, arrivals}), arrivals)
	return nameChannel(arrivals - 1 - random.IntN(newest))
}

// publish waits for a paused comet. It does not repeat a publish that fails, and nobody is owed that message.
func (p *plainTraffic) publish(at *plainComet, channel string) {
	at.publishing.Lock()
	defer at.publishing.Unlock()
	ctx, cancel := context.WithTimeout(p.t.Context(), proc.Patience)
	defer cancel()
	m := plainMessage{channel: channel, data: fmt.Sprint(p.lastNumber.Add(1)), comet: at.name, sent: time.Now()}
	body := fmt.Sprintf(`{"channel":%q,"data":%s}`, m.channel, m.data)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+at.addr+"/halley/v1/publish", strings.NewReader(body))
	if err != nil {
		p.t.Error(err)
		return
	}
	req.Header.Set("Authorization", "Bearer "+p.cluster.APIToken)
	if _, err := fetch(req); err != nil {
		return
	}
	m.confirmed = time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.confirmed = append(p.confirmed, m)
}

// messages returns what has been confirmed so far.
func (p *plainTraffic) messages() []plainMessage {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.confirmed)
}

// sessions returns all sessions that the clients have had so far.
func (p *plainTraffic) sessions() (all []*plainSession) {
	p.mu.Lock()
	listeners := slices.Clone(p.listeners)
	p.mu.Unlock()
	for _, l := range listeners {
		all = append(all, l.sessions()...)
	}
	return all
}
