//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// numbered is a client that records the numbered messages on a channel, and subscribes
// anew when it had to handshake anew.
type numbered struct {
	*delivery.Reader
	transport client.Transport
	client    *client.Client

	mu sync.Mutex
	// guarded by mu
	tag    string // of the comet, with which its clientId begins
	ready  bool   // subscribed, after the last handshake
	failed error
}

func listenNumbered(t *testing.T, url string, transport client.Transport, local, channel string) *numbered {
	t.Helper()
	n := &numbered{transport: transport, Reader: &delivery.Reader{Name: fmt.Sprint(transport, " from ", local), Polls: transport == client.LongPolling}}
	cfg := client.DefaultConfig(url)
	cfg.Transports = []client.Transport{transport}
	cfg.Dial = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(local)}}).DialContext
	cfg.OnHandshake = func(r client.Reply) {
		n.BeginSession()
		n.note(func() {
			n.ready = false
			n.tag = r.ClientID[:8]
		})
	}
	cfg.OnConnect = func() { n.subscribe(t.Context(), channel) }
	cfg.OnMessage = func(m *bayeux.Message) {
		if !n.Hear([]byte(m.Data)) {
			n.note(func() { n.failed = errors.Join(n.failed, fmt.Errorf("got the stray message %s", m.Data)) })
		}
	}
	var err error
	if n.client, err = client.New(cfg); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.client.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		<-done
	})
	return n
}

func (n *numbered) note(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *numbered) subscribe(ctx context.Context, channel string) {
	if n.subscribed() {
		return
	}
	replies, err := n.client.Batch(ctx, []client.Request{client.SubscribeRequest(channel)})
	if err == nil {
		err = replies[0].Err()
	}
	n.note(func() { n.ready, n.failed = err == nil, errors.Join(n.failed, err) })
}

func (n *numbered) subscribed() (ready bool) {
	n.note(func() { ready = n.ready })
	return ready
}

// at tells whether the client has its session at a comet.
func (n *numbered) at(tag string) (there bool) {
	n.note(func() { there = n.tag == tag })
	return there
}

// tagOf is what the clientIds of a comet begin with.
func tagOf(t *testing.T, m *cloud.Comet) string {
	t.Helper()
	w := wire.New(t, m.URL())
	defer w.Close()
	return w.MustHandshake().ClientID[:8]
}

// moved is how often it has handshaken anew.
func (n *numbered) moved() int { return max(n.Sessions()-1, 0) }

// state says how the client fares.
func (n *numbered) state() (err error) {
	n.note(func() {
		err = fmt.Errorf("%s: %d handshakes, subscribed: %v, %d messages, failures: %w", n.Name, n.Sessions(), n.ready, n.Count(), n.failed)
	})
	return err
}

// wantWell wants nothing to have failed.
func (n *numbered) wantWell(t *testing.T) {
	t.Helper()
	n.note(func() {
		if n.failed != nil {
			t.Errorf("%s: %v", n.transport, n.failed)
		}
	})
}
