package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/sdnotify"
)

func serveCommand() cli.Command {
	return cli.Command{
		Name:       "serve",
		Brief:      "Run a comet.",
		ConfigFile: true,
		Guide:      guide,
		Declare: func(s *cli.Settings) cli.Action {
			set := declareServe(s)
			return cli.Action{Check: set.check, Run: func(ctx context.Context, call cli.Call) error {
				log, level := set.Log(call.Stderr, "comet")
				defer log.Sync()
				defer ignoreHangups(log)()
				closeStore, err := set.openStore(log)
				if err != nil {
					return err
				}
				defer closeStore()
				for {
					if err := runComet(ctx, set, log, level); !errors.Is(err, errMoved) {
						return err
					}
					if ctx.Err() != nil {
						return nil // the comet was asked to stop in the meantime
					}
				}
			}}
		},
	}
}

// runComet runs one incarnation of the comet until ctx ends, and waits at most --drain-timeout for it to leave.
func runComet(ctx context.Context, set *settings, log *zap.Logger, level zap.AtomicLevel) error {
	found := homes(set) // before binding, so that changes during binding are noticed
	listeners, err := set.Bind()
	if err != nil {
		return err
	}
	defer listeners.Close()
	n, err := newNode(set, listeners, log, level)
	if err != nil {
		return err
	}
	var announced atomic.Bool
	n.AddTask("announce", func(ctx context.Context) error {
		err := set.Announce(ctx, listeners, n.Cluster(), log,
			zap.String("url", n.URL()), zap.String("tag", string(n.Server().Tag())), zap.Bool("cloud", n.Cloud() != nil))
		announced.Store(err == nil && ctx.Err() == nil)
		return err
	})
	defer sdnotify.Report(ctx, log, sdnotify.WhenReady(announced.Load, n.Ready))()
	n.AddTask("address", func(ctx context.Context) error { return watchAddress(ctx, found, log) })
	if n.Cluster() != nil && len(set.comet.DurableChannels) > 0 {
		n.AddTask("store", func(ctx context.Context) error { return announceStore(ctx, n) })
	}

	late := make(chan struct{})
	defer context.AfterFunc(ctx, func() { time.AfterFunc(set.drain, func() { close(late) }) })()
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	select {
	case err := <-ended:
		return err
	case <-late:
		return fmt.Errorf("drain-timeout: still not stopped %v after the signal", set.drain)
	}
}
