package demo

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/cmd/balancer/internal/demopage"
	"github.com/halleycomet/halley/comet"
	cometnode "github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/sleep"
)

// errVanish is the cause with which a killed comet is cancelled.
var errVanish = fmt.Errorf("stopped from the demo page: %w", cluster.ErrVanish)

// node is one comet of the demo. It can be stopped and started again, under the
// same name and each time at a new address.
type node struct {
	name string
	demo *demo

	mu      sync.Mutex
	running *incarnation // guarded by mu; nil while the comet is stopped
}

// incarnation is one run of a comet.
type incarnation struct {
	*cometnode.Node
	cutter *cutter
	store  storeClient
	cancel context.CancelCauseFunc
	ended  chan struct{}
}

var (
	errRunning = errors.New("it is already running")
	errStopped = errors.New("it is already stopped")
)

// start starts a new incarnation, which runs until the demo ends or kill is called.
func (n *node) start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.running != nil {
		return errRunning
	}
	l, err := n.newIncarnation()
	if err != nil {
		return fmt.Errorf("start %s: %w", n.name, err)
	}
	ctx, cancel := context.WithCancelCause(n.demo.cometsCtx)
	n.running, l.cancel = l, cancel
	go func() {
		defer close(l.ended)
		if err := l.run(ctx); err != nil {
			n.demo.cfg.Log.Error("comet ended", zap.String("comet", n.name), zap.Error(err))
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.running == l {
			n.running = nil
		}
	}()
	return nil
}

// kill ends the comet abruptly, without any goodbye.
func (n *node) kill() error {
	n.mu.Lock()
	l := n.running
	n.running = nil
	n.mu.Unlock()
	if l == nil {
		return errStopped
	}
	// Set the cause before closing the listener makes any part stop by itself.
	l.cutter.resetAll(func() { l.cancel(errVanish) })
	<-l.ended
	return nil
}

// awaitStore returns when the comet reads the store, or has stopped. Only from then on does it give subscribers the
// positions with which they miss nothing when it is killed.
func (n *node) awaitStore(ctx context.Context) {
	for l := n.current(); l != nil && ctx.Err() == nil; l = n.current() {
		if _, err := l.Server().StoreStatus(); err == nil {
			return
		}
		sleep.For(ctx, 10*time.Millisecond)
	}
}

// wait returns when the running incarnation, if any, has ended.
func (n *node) wait() {
	if l := n.current(); l != nil {
		<-l.ended
	}
}

func (n *node) current() *incarnation {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.running
}

// chaosChannels are durable so that `comet chaos --resume` can check what the page claims.
const chaosChannels = "/chaos/**"

// newIncarnation makes a comet whose connections, accepted or dialled, all pass through a cutter.
func (n *node) newIncarnation() (*incarnation, error) {
	d, l := n.demo, &incarnation{cutter: newCutter(), ended: make(chan struct{})}
	log := d.cfg.Log.With(zap.String("comet", n.name))
	var err error
	l.store, err = d.storage.connect(l.cutter, log)
	if err != nil {
		return nil, err
	}
	listener, err := testhook.Listen(d.cometsCtx, "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	server, links := comet.DefaultConfig(), oort.DefaultConfig()
	server.Path, server.Origins, links.Dial = Path, d.origins, l.cutter.dial
	server.DurableChannels, server.Store = append(demopage.DurableChannels(), chaosChannels), l.store
	l.Node, err = cometnode.New(cometnode.Config{
		Listener: l.cutter.wrapListener(listener), Name: n.name, Gossip: "127.0.0.1:0", Join: []string{d.members.Addr()},
		Secret: d.secret, ClusterKey: base64.StdEncoding.EncodeToString(d.key),
		DrainTimeout: 10 * leaveTimeout, Log: log, Server: &server, Links: &links, MoveSessions: true,
	})
	if err != nil {
		listener.Close()
		return nil, err
	}
	return l, nil
}
