package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/metafields"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/escape"
)

// toolFlags are the settings of both sub and pub.
type toolFlags struct {
	transport client.Transport
	timeout   time.Duration
	client    clientFlags
}

// auto selects the transports of client.DefaultConfig.
const auto client.Transport = "auto"

func declareToolFlags(s *cli.Settings, timeoutUsage string) *toolFlags {
	f := &toolFlags{transport: auto, timeout: 10 * time.Second}
	cli.Enum(s, &f.transport, "transport", []client.Transport{auto, client.WebSocket, client.LongPolling},
		"Transport to use. auto tries WebSocket and falls back to long-polling.").NoEnv()
	s.Duration(&f.timeout, "timeout", timeoutUsage).NoEnv()
	f.client.declare(s)
	return f
}

func (f *toolFlags) check() error {
	if f.timeout <= 0 {
		return errors.Join(fmt.Errorf("--timeout: %v is not positive", f.timeout), f.client.check())
	}
	return f.client.check()
}

func (f *toolFlags) clientConfig(url string) client.Config {
	cfg := client.DefaultConfig(url)
	if f.transport != auto {
		cfg.Transports = []client.Transport{f.transport}
	}
	return cfg
}

// retryNotice tells the user why a tool is waiting, once each time the server is away. It belongs to
// the goroutine of the callbacks.
type retryNotice struct {
	w      io.Writer
	fields *metafields.Template
	told   bool
}

// onRetry is called by OnRetry.
func (r *retryNotice) onRetry(err error) {
	if !r.told {
		r.told = true
		fmt.Fprintf(r.w, "comet: %s; trying again\n", escape.Text(crowd.HideFields(err, r.fields).Error()))
	}
}

// onConnect is called by OnConnect.
func (r *retryNotice) onConnect() { r.told = false }

// timeoutError reports a timeout together with the last failure.
func timeoutError(timeout time.Duration, last error) error {
	if last == nil {
		last = errors.New("no answer")
	}
	return fmt.Errorf("gave up after %v: %w", timeout, last)
}

// oneShot runs a client for a single task. The callbacks of its Config call finish with the result; only
// the first call counts.
type oneShot struct {
	result chan error // holds the first result
}

func newOneShot() *oneShot { return &oneShot{result: make(chan error, 1)} }

func (o *oneShot) finish(err error) {
	select {
	case o.result <- err:
	default:
	}
}

// run runs the client until the task is done, or for timeout at most, and then disconnects. It
// returns the result of the task, or why there is none.
func (o *oneShot) run(ctx context.Context, timeout time.Duration, c *client.Client, last func() error) error {
	running, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- c.Run(running) }()
	select {
	case err := <-o.result:
		stop()
		<-ended //nolint:errcheck // it says no more than the result does
		return err
	case err := <-ended:
		// The callbacks have all been called by now.
		select {
		case err := <-o.result:
			return err
		default:
		}
		switch {
		case err != nil:
			return err
		case ctx.Err() != nil:
			return errors.New("interrupted")
		}
		return timeoutError(timeout, last())
	}
}
