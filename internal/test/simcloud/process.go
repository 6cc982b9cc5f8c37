package simcloud

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Process is what balancers and comets have in common. Its Host has the faults of the network.
type Process struct {
	*memnet.Host
	// Members is the gossip of the latest start.
	Members *cluster.Cluster

	cloud *Cloud
	run   *run
}

// run is a process from its start to its end.
type run struct {
	cloud  *Cloud
	name   string
	tag    sticky.Tag
	log    *zap.Logger
	ctx    context.Context // ends when the process is told to stop, or killed
	cancel context.CancelCauseFunc
	killed atomic.Bool
	store  *memstore.Conn // nil for a balancer
	ended  chan struct{}
	parts  []any // those with consistency checks; the first is the gossip, which can be checked only when it has ended
}

// prepare begins a new run, and returns the gossip's configuration for it and the listener for clients.
func (p *Process) prepare(role cluster.Role) (cluster.Config, net.Listener) {
	c := p.cloud
	c.Helper()
	if p.Running() {
		c.Fatalf("%s is already running", p.Name())
	}
	p.Host = c.Network.Host(p.Name())
	c.Note("%s starts", p.Name())
	r := &run{cloud: c, name: p.Name(), tag: sticky.NewTag(), ended: make(chan struct{})}
	r.ctx, r.cancel = context.WithCancelCause(testhook.WithHost(context.Background(), p.Host))
	whileAlive := zap.LevelEnablerFunc(func(l zapcore.Level) bool { return c.log.Enabled(l) && !r.killed.Load() })
	r.log = zap.New(c.log, zap.IncreaseLevel(whileAlive)).Named(r.name)
	p.run = r

	cfg := cluster.DefaultConfig()
	cfg.Name, cfg.Tag, cfg.Role, cfg.Bind, cfg.Log = r.name, string(r.tag), role, p.Addr(GossipPort), r.log
	cfg.Keys = [][]byte{[]byte("simulated secret")}
	for _, k := range c.Comets {
		cfg.Join = append(cfg.Join, k.Addr(GossipPort))
	}
	ln, err := p.Listen(p.Addr(BayeuxPort))
	c.must(err)
	return cfg, ln
}

// launch runs main as the process, and waits until its gossip has begun.
func (p *Process) launch(main func(context.Context) error, parts ...any) {
	r, host := p.run, p.Host
	r.parts = append([]any{p.Members}, parts...)
	p.cloud.runs = append(p.cloud.runs, r)
	go func() {
		defer close(r.ended)
		defer host.Kill()
		if err := main(r.ctx); err != nil && !r.killed.Load() {
			r.cloud.Errorf("%s: %v", r.name, err)
		}
	}()
	select {
	case <-p.Members.Started():
	case <-r.ended:
		p.cloud.FailNow()
	}
}

// URL returns the address of the Bayeux endpoint.
func (p *Process) URL() string { return "http://" + p.Addr(BayeuxPort) + "/cometd" }

// Running reports whether the process was started, and neither stopped nor killed since.
func (p *Process) Running() bool { return p.run != nil && p.run.running() }

func (r *run) running() bool { return r.parts != nil && r.ctx.Err() == nil }

// Stop shuts the process down as SIGTERM does, and waits for its end.
func (p *Process) Stop() {
	p.cloud.Note("%s is stopped", p.Name())
	p.run.cancel(nil)
	<-p.run.ended
}

// Kill ends the process as SIGKILL does. Its goroutines end unheard in the background.
func (p *Process) Kill() {
	p.cloud.Note("%s is killed", p.Name())
	p.run.killed.Store(true)
	p.Host.Kill()
	if p.run.store != nil {
		p.run.store.SetCut(true)
	}
	p.run.cancel(cluster.ErrVanish)
}

func (r *run) checkConsistency(parts []any) {
	for _, part := range parts {
		if err := testhook.Check(part); err != nil {
			r.cloud.Errorf("%s: %T is inconsistent: %v", r.name, part, err)
		}
	}
}

// together runs all parts until each has ended.
func together(ctx context.Context, parts ...func(context.Context) error) error {
	errs := make([]error, len(parts))
	var running sync.WaitGroup
	for i, part := range parts {
		running.Go(func() { errs[i] = part(ctx) })
	}
	running.Wait()
	return errors.Join(errs...)
}
