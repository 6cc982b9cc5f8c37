//go:build e2e && bounds && full

package browser

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// From the click that stops a comet, its tab is soon on another one.
func TestPageBound(t *testing.T) {
	for transport, limit := range map[string]time.Duration{
		peer.WebSocket:   1500 * time.Millisecond,
		peer.LongPolling: 500 * time.Millisecond,
	} {
		t.Run(transport, func(t *testing.T) {
			var stopped atomic.Pointer[report]
			script := drive(t, transport, func(r report) {
				if r.Step == "stopped" && r.Failed == "" {
					stopped.Store(&r)
				}
			})
			proc.Until(t, patience, "the script has stopped a comet", func() error {
				ended := script.Ended()
				if stopped.Load() != nil {
					return nil
				}
				if ended {
					t.Fatal("the script ended before it had stopped a comet")
				}
				return errors.New("not yet")
			})
			if took := time.Duration(stopped.Load().Millis) * time.Millisecond; took > testenv.Bound(limit) {
				t.Errorf("the tab of the stopped comet was on another one after %v, want %v", took, testenv.Bound(limit))
			}
		})
	}
}
