package simcloud

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
)

// This file puts a comet together and stops it as cmd/comet does with its default settings. It knows nothing of the
// simulation.

// CometConfig configures the parts of a comet.
type CometConfig struct {
	Server comet.Config
	Gossip cluster.Config
	Links  oort.Config
	// Setup, if set, is called before the server serves: for policies, extensions and listeners.
	Setup func(*comet.Server)
}

const (
	drainTimeout = 25 * time.Second
	drainTime    = drainTimeout * 6 / 10
	gossipPause  = 300 * time.Millisecond
	loadPeriod   = 250 * time.Millisecond
)

type node struct {
	members *cluster.Cluster
	server  *comet.Server
	links   *oort.Cloud
}

func newNode(cfg CometConfig) (n node, err error) {
	cfg.Server.ShutdownTimeout = min(cfg.Server.ShutdownTimeout, drainTimeout/10)
	cfg.Links.MaxMessageSize = max(cfg.Links.MaxMessageSize, int64(cfg.Server.MaxMessageSize)+64<<10)
	if n.members, err = cluster.New(cfg.Gossip); err != nil {
		return n, err
	}
	if n.server, err = comet.New(cfg.Server); err != nil {
		return n, err
	}
	if cfg.Setup != nil {
		cfg.Setup(n.server)
	}
	if n.links, err = oort.New(cfg.Links, n.members, n.server); err != nil {
		return n, err
	}
	n.server.SetCloud(n.links)
	return n, nil
}

// run serves until ctx ends. It then moves the clients away, leaves the other comets and the gossip, and stops the
// server. With the cause cluster.ErrVanish it moves nobody.
func (n node) run(ctx context.Context, ln net.Listener) error {
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()
	linked, sayGoodbye := context.WithCancelCause(serving)
	defer sayGoodbye(nil)
	return together(serving,
		func(ctx context.Context) error { return n.server.Serve(ctx, ln) },
		func(context.Context) error {
			defer stopServing()
			return together(linked, n.members.Run, n.links.Run, n.reportLoad)
		},
		func(context.Context) error {
			<-ctx.Done()
			if !errors.Is(context.Cause(ctx), cluster.ErrVanish) {
				n.drain(serving)
			}
			n.server.Leave()
			sayGoodbye(context.Cause(ctx))
			return nil
		})
}

func (n node) drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	n.members.SetState(cluster.Leaving)
	if n.server.Sessions() > 0 {
		time.Sleep(gossipPause)
	}
	n.server.Drain(ctx)
}

func (n node) reportLoad(ctx context.Context) error {
	for tick := time.Tick(loadPeriod); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick:
			n.members.SetLoad(n.server.Sessions())
		}
	}
}
