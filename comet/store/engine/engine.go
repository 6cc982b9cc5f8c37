// Package engine runs a NATS server with JetStream as a node of Halley's store: inside a comet without a port, or for a
// cloud as one node or one of three. Package jetstream is its client. The server syncs each write before it confirms it,
// handles no signals, and has no monitoring port.
//
// A node that listens speaks only TLS, and only with those who know a secret of the cloud: comets and other nodes alike.
// One common secret is enough, so the two rolling restarts that change the cloud's secret work for the store, too.
//
// The directory holds NATS's folder jetstream, and the file halley-node. That file is locked while a process uses the
// directory, and says in one line which node it belongs to. NATS would drop the data of a node that came back in another
// role, so that is refused.
//
// After a failed write, as on a full disk, NATS writes nothing more. Run then starts it again, until that works.
//
// Run owns all goroutines.
package engine

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"go.uber.org/zap"
)

const (
	// checkPeriod is how often to look whether the server still writes.
	checkPeriod = time.Second
	// restartPause is the time before a server is started again.
	restartPause = 2 * time.Second
)

var errNotRunning = errors.New("the store's engine is not running")

// Engine is a node of a store.
type Engine struct {
	cfg     Config
	ready   chan struct{}
	serving atomic.Pointer[server.Server] // nil while there is no server that clients may use
}

// New returns an engine that has not touched its directory yet.
func New(cfg Config) (*Engine, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Log = cmp.Or(cfg.Log, zap.NewNop())
	return &Engine{cfg: cfg, ready: make(chan struct{})}, nil
}

// Ready is closed when the engine first takes connections. A node of three may then still wait for the others.
func (e *Engine) Ready() <-chan struct{} { return e.ready }

// InProcessConn connects a client in this process. It needs no secret.
func (e *Engine) InProcessConn() (net.Conn, error) {
	s := e.serving.Load()
	if s == nil {
		return nil, errNotRunning
	}
	return s.InProcessConn()
}

// Run serves until ctx ends. It fails only at its start, and may be called once.
func (e *Engine) Run(ctx context.Context) error {
	lock, err := claim(e.cfg.Dir, e.cfg.role())
	if err != nil {
		return err
	}
	defer lock.Close()
	started := false
	for {
		err := e.serve(ctx, func() {
			if !started {
				started = true
				close(e.ready)
			}
		})
		if ctx.Err() != nil {
			return nil
		} else if !started {
			return err
		}
		e.cfg.Log.Error("store cannot write; starting it again", zap.String("dir", e.cfg.Dir), zap.Error(err))
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(restartPause):
		}
	}
}

// serve runs one server until it is of no more use, or ctx ends.
func (e *Engine) serve(ctx context.Context, started func()) error {
	opts, err := e.cfg.options()
	if err != nil {
		return err
	}
	if opts.TLSConfig != nil {
		e.gate(opts.TLSConfig)
	}
	s, err := server.NewServer(opts)
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	s.SetLoggerV2(newLogger(e.cfg.Log, fail), false, false, false)
	defer s.WaitForShutdown()
	defer s.Shutdown()
	s.Start()
	for ctx.Err() == nil && !s.ReadyForConnections(50*time.Millisecond) {
	}
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if fault := faultOf(s); !s.JetStreamIsClustered() && fault != "" {
		return fmt.Errorf("%s: %s; the log above has the cause", e.cfg.Dir, fault)
	}
	if e.cfg.Listen != "" {
		conn, err := answerChecks(s)
		if err != nil {
			return err
		}
		defer conn.Close()
	}
	e.serving.Store(s)
	defer e.serving.Store(nil)
	started()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(checkPeriod):
		}
		if fault := faultOf(s); !s.JetStreamEnabled() || strings.Contains(fault, "write error") {
			return errors.New(fault)
		}
	}
}

// gate keeps clients out until the server has been checked. They would take a stream that could not be opened for a
// missing one, and create a new one over it.
func (e *Engine) gate(cfg *tls.Config) {
	next := cfg.GetConfigForClient
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if e.serving.Load() == nil {
			return nil, errNotRunning
		}
		return next(hello)
	}
}
