//go:build e2e

package bench

import (
	"encoding/json"
	"runtime/debug"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd/load"
)

// urlOf reads the line with which a server says that it listens.
func urlOf(tb testing.TB, line string) string {
	tb.Helper()
	var ready struct{ URL string }
	if err := json.Unmarshal([]byte(line), &ready); err != nil || ready.URL == "" {
		tb.Fatalf("%q names no URL: %v", line, err)
	}
	return ready.URL
}

// idleConfig has clients wait on WebSockets, and reads the server's memory when they have settled.
func idleConfig(clients int, settled time.Duration) load.Config {
	cfg := load.DefaultConfig()
	cfg.Clients, cfg.Duration, cfg.Settle, cfg.Timeout = clients, 0, settled, time.Minute
	return cfg
}

// pacedConfig publishes 20 messages a second, with 100 bytes of data, for subscribers on WebSockets.
func pacedConfig(subscribers int, warm, measured time.Duration) load.Config {
	cfg := load.DefaultConfig()
	cfg.Clients, cfg.Size, cfg.Rate = subscribers, 100, 20
	cfg.Settle, cfg.WarmUp, cfg.Duration = 0, warm, measured
	return cfg
}

// saturatedConfig publishes those messages as fast as they are delivered, with 64 in flight.
func saturatedConfig(subscribers int, warm, measured time.Duration) load.Config {
	cfg := pacedConfig(subscribers, warm, measured)
	cfg.Window = 64
	return cfg
}

// measure starts a server, puts it under load, and stops it.
func measure(tb testing.TB, s server, cfg load.Config) *load.Report {
	tb.Helper()
	p, url := s.start(tb)
	defer func() {
		p.Kill()
		p.Wait(10 * time.Second)
	}()
	cfg.URL, cfg.PID, cfg.Subscribers = url, p.PID(), s.subscribers
	return runLoad(tb, cfg)
}

// runLoad runs the code of `comet load` in the test's process, because the command has no flags for an imitation of
// `connect` or for a proxy's process. A run that has lost something is reported all the same.
func runLoad(tb testing.TB, cfg load.Config) *load.Report {
	tb.Helper()
	debug.FreeOSMemory() // so that the garbage of one run costs the next nothing
	cfg.Log = func(line string) { tb.Log(line) }
	r, err := load.Run(tb.Context(), cfg)
	if err != nil {
		tb.Fatal(err)
	}
	return r
}
