package demo

import (
	"context"
	"net"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/internal/store/engine"
)

// logBytes limits the log, which lies in a temporary directory, and so perhaps in memory.
const logBytes = 64 << 20

// storage keeps the durable channels of all comets. It is NATS, except in tests in virtual time, where NATS cannot run.
type storage interface {
	Run(ctx context.Context) error
	Ready() <-chan struct{}
	// connect returns one comet's client, whose connections pass through the comet's cutter.
	connect(c *cutter, log *zap.Logger) (storeClient, error)
}

type storeClient interface {
	store.Store
	Run(ctx context.Context) error
}

type natsStorage struct{ *engine.Engine }

func (s natsStorage) connect(c *cutter, log *zap.Logger) (storeClient, error) {
	cfg := jetstream.DefaultConfig()
	cfg.Engine, cfg.MaxBytes, cfg.Log = cutEngine{s.Engine, c}, logBytes, log
	return jetstream.New(cfg)
}

type cutEngine struct {
	engine *engine.Engine
	cutter *cutter
}

func (e cutEngine) InProcessConn() (net.Conn, error) {
	conn, err := e.engine.InProcessConn()
	if err != nil {
		return nil, err
	}
	return e.cutter.trackPipe(conn)
}

// run runs the comet, and its client of the store for as long as the comet may need it.
func (inc *incarnation) run(ctx context.Context) error {
	connected, disconnect := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = inc.store.Run(connected) // outlasts all failures
	}()
	defer func() {
		disconnect()
		<-ended
	}()
	return inc.Run(ctx)
}
