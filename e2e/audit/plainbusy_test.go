//go:build e2e

package audit

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd/load"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// busySessions is how many other sessions the comet has. They do not acknowledge, and each gets a message a second.
const busySessions = 2000

// The verdict on a session must not depend on how many others its comet has to ask for confirmations.
func TestPlainChannelsAtABusyComet(t *testing.T) {
	proc.Slow(t)
	proc.NeedMachine(t) // The clients have a second to confirm their last messages.
	testenv.NeedFiles(t)
	site := startEdgeSite(t, 1)
	users := startEdgeUsers(t, site)
	defer users.stop()
	defer startBusySessions(t, site.comets[0])()

	users.playAndJudge([]edgeEvent{
		{"a break after the last message", nil, func([]*edgeUser) { users.breakAfterLastMessage() }},
		{"a change of networks", users.phones[0], func(victims []*edgeUser) { users.changeNetworks(victims, 0) }},
	})
}

// startBusySessions returns when the sessions get their messages.
func startBusySessions(t *testing.T, at *plainComet) (stop func()) {
	cfg := load.DefaultConfig()
	cfg.URL, cfg.Clients, cfg.Rate = at.process.URL(), busySessions, 1
	cfg.Settle, cfg.WarmUp, cfg.Duration, cfg.Timeout = 0, 0, time.Hour, proc.Patience
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if _, err := load.Run(ctx, cfg); ctx.Err() == nil {
			t.Errorf("the busy sessions have ended early: %v", err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	proc.Until(t, proc.Patience, "the busy sessions get their messages", func() error {
		if got := at.process.Deliveries(); got < 3*busySessions {
			return fmt.Errorf("got %v deliveries, want %d", got, 3*busySessions)
		}
		return nil
	})
	return stop
}

// breakAfterLastMessage stops the users' messages, and closes all their connections a second later, as a proxy's reload does.
func (e *edgeUsers) breakAfterLastMessage() {
	for _, m := range e.site.comets {
		m.publishing.Lock()
		defer m.publishing.Unlock()
	}
	time.Sleep(time.Second) // the fault's own time
	for _, u := range slices.Concat(e.phones[0], e.phones[1]) {
		u.network.Cut()
	}
	time.Sleep(offlineTime)
}
