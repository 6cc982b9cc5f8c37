package main

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/cmd/balancer/internal/handover"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/sdnotify"
	"github.com/halleycomet/halley/internal/program/startup"
)

// socketSettings are the address settings whose sockets can be passed on.
var socketSettings = []string{"listen", "tls-listen", "admin"}

// bindListeners gets the listening sockets from a supervisor, from the balancer that has them now, or by
// binding the addresses.
func (p *process) bindListeners(ctx context.Context) (err error) {
	given, err := handover.Activated(socketSettings...)
	if err != nil {
		return cli.Usagef("%v", err) // a supervisor need not try again
	}
	var from []startup.Source
	if len(given) > 0 {
		from = append(from, func(setting, _ string) (net.Listener, error) {
			ln := given[setting]
			delete(given, setting)
			return ln, nil
		})
	}
	if path := p.set.HandoverSocket; path != "" {
		p.predecessor, err = handover.Request(path)
		if err != nil {
			return err
		}
	}
	if p.predecessor != nil {
		from = append(from, p.predecessor.Take)
	}
	p.listeners, err = p.set.Bind(ctx, from...)
	for setting, ln := range given {
		ln.Close()
		err = errors.Join(err, cli.Usagef("socket activation: there is a socket for %s, which is not set", setting))
	}
	return err
}

// ownsFiles reports whether the port file and the state file belong to this process, and not to a successor or to a
// predecessor that keeps running.
func (p *process) ownsFiles() bool {
	return !p.handedOver.Load() && (p.predecessor == nil || p.tookOver.Load())
}

// closeListeners closes the sockets.
func (p *process) closeListeners() {
	if !p.ownsFiles() {
		p.listeners.KeepPortFile()
	}
	p.listeners.Close()
	if p.predecessor != nil {
		p.predecessor.Close()
	}
}

// joinGossip takes part in gossip, after the predecessor has left if both use the same address.
func (p *process) joinGossip(ctx context.Context) error {
	if old := p.predecessor; old != nil && old.Gossip() != "" && old.Gossip() == p.set.Gossip {
		if err := old.AskToLeaveGossip(); err != nil {
			p.log.Warn("the previous balancer has not left the gossip", zap.Error(err))
		}
	}
	return p.members.run(ctx)
}

// beginServing begins to serve. A successor first waits until it knows the comets, so that no request has
// to.
func (p *process) beginServing(ctx context.Context) error {
	if p.predecessor != nil {
		err := p.predecessor.Await(ctx, func() bool {
			ready := p.state.isReady()
			if ready {
				sdnotify.ClaimService(p.log)
			}
			return ready
		})
		if err != nil {
			return err
		}
		p.tookOver.Store(true)
		p.predecessor.Close()
		p.log.Info("took over from the previous balancer")
	}
	close(p.serving)
	return nil
}

// runAfter returns a function that starts run once event is closed.
func runAfter(event <-chan struct{}, run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-event:
			return run(ctx)
		case <-ctx.Done():
			return nil
		}
	}
}

// offerSockets passes the sockets to the next process.
func (p *process) offerSockets(ctx context.Context) error {
	o := handover.Offer{Path: p.set.HandoverSocket, TicketKeys: p.balancer.TicketKeys, Listening: func() { close(p.offering) }, Log: p.log}
	o.State = p.state.startWriting
	for _, s := range []struct {
		setting, addr string
		ln            net.Listener
	}{{"listen", p.set.Listen, p.listeners.Listen}, {"tls-listen", p.set.TLSListen, p.listeners.TLS}, {"admin", p.set.Admin, p.listeners.Admin}} {
		if s.ln != nil {
			o.Sockets = append(o.Sockets, handover.Socket{Name: s.setting, Addr: s.addr, Listener: s.ln})
		}
	}
	if p.members != nil && !strings.HasSuffix(p.set.Gossip, ":0") {
		o.Gossip, o.LeaveGossip, o.RejoinGossip = p.set.Gossip, p.members.leave, p.members.rejoin
	}
	err := o.Run(ctx)
	if errors.Is(err, handover.ErrTaken) {
		p.handedOver.Store(true)
		return balancer.ErrHandedOver
	}
	return err
}

// lastWriteTimeout is how long a successor that does not read can delay the end of this process.
const lastWriteTimeout = time.Second

// stateTransfer carries drains and learnt sessions from a predecessor and to a successor. It outlasts the other parts
// of the process, because a balancer that stops still answers handshakes.
type stateTransfer struct {
	// Fixed after construction.
	balancer *balancer.Balancer
	log      *zap.Logger
	ctx      context.Context // ends with stop
	cancel   context.CancelFunc

	// Safe for any goroutine.
	running sync.WaitGroup
	behind  atomic.Bool // the predecessor's backlog is still being read
}

func newStateTransfer(b *balancer.Balancer, log *zap.Logger) *stateTransfer {
	ctx, cancel := context.WithCancel(context.Background())
	return &stateTransfer{balancer: b, log: log, ctx: ctx, cancel: cancel}
}

// startReading reads the state of a predecessor, which may be nil. A failure is only logged: the predecessor may have
// died, and then this process must serve.
func (s *stateTransfer) startReading(from *handover.Predecessor) {
	if from == nil {
		return
	}
	warn := func(err error) {
		s.log.Warn("drains and learned sessions of the previous balancer may be missing", zap.Error(err))
	}
	pipe, err := from.OpenState()
	if err != nil {
		warn(err)
		return
	}
	s.behind.Store(true)
	s.running.Go(func() {
		defer pipe.Close()
		defer s.behind.Store(false)
		defer context.AfterFunc(s.ctx, func() { pipe.Close() })()
		err := s.balancer.ReadState(pipe, func() { s.behind.Store(false) })
		if err != nil && s.ctx.Err() == nil {
			warn(err)
		}
	})
}

// isReady reports whether the balancer knows its comets, and what its predecessor knew.
func (s *stateTransfer) isReady() bool { return !s.behind.Load() && s.balancer.Ready() }

// startWriting writes the state to a successor's pipe, and closes it in the end.
func (s *stateTransfer) startWriting(pipe *os.File) {
	s.running.Go(func() {
		defer pipe.Close()
		defer context.AfterFunc(s.ctx, func() { _ = pipe.SetWriteDeadline(time.Now().Add(lastWriteTimeout)) })()
		if err := s.balancer.WriteState(s.ctx, pipe); err != nil {
			s.log.Debug("the next balancer stopped reading the handover state", zap.Error(err))
		}
	})
}

func (s *stateTransfer) stop() {
	s.cancel()
	s.running.Wait()
}
