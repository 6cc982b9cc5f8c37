package main

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/escape"
)

// toolFlags are the settings of both sub and pub.
type toolFlags struct {
	transport client.Transport
	timeout   time.Duration
	entry     entry
}

// auto selects the transports of client.DefaultConfig.
const auto client.Transport = "auto"

func declareTool(s *cli.Settings, timeoutUsage string) *toolFlags {
	f := &toolFlags{transport: auto, timeout: 10 * time.Second}
	cli.Enum(s, &f.transport, "transport", []client.Transport{auto, client.WebSocket, client.LongPolling},
		"Transport to use. auto is WebSocket, or long-polling if that does not work.").NoEnv()
	s.Duration(&f.timeout, "timeout", timeoutUsage).NoEnv()
	f.entry.declare(s)
	return f
}

func (f *toolFlags) check() error {
	if f.timeout <= 0 {
		return errors.Join(fmt.Errorf("--timeout: %v is not positive", f.timeout), f.entry.check())
	}
	return f.entry.check()
}

func (f *toolFlags) config(url string) client.Config {
	cfg := client.DefaultConfig(url)
	if f.transport != auto {
		cfg.Transports = []client.Transport{f.transport}
	}
	return cfg
}

// retries tells the user why a tool is waiting, once each time the server is away. It belongs to
// the goroutine of the callbacks.
type retries struct {
	w    io.Writer
	told bool
}

// failed is called by OnRetry.
func (r *retries) failed(err error) {
	if !r.told {
		r.told = true
		fmt.Fprintf(r.w, "comet: %s; trying again\n", escape.Text(err.Error()))
	}
}

// connected is called by OnConnect.
func (r *retries) connected() { r.told = false }

// errInTime reports a timeout together with the last failure.
func errInTime(timeout time.Duration, last error) error {
	if last == nil {
		last = errors.New("no answer")
	}
	return fmt.Errorf("gave up after %v: %w", timeout, last)
}
