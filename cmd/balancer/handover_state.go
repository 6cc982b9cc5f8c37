package main

import (
	"context"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/cmd/balancer/internal/handover"
)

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
