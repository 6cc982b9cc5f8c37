package oort

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/gaps"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestOldestLedgerOfALostCometIsForgotten(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, _ := newTestCloud(t, func(cfg *Config) { cfg.MaxLinks = 2 })
		c.handshakeFrom(t, "inbound", extOf(urlB, "present"))
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, id := range []string{"present", "again", "1", "2", "again", "3", "4"} {
			time.Sleep(time.Second)
			c.beginLedgerSession(&link{peerID: id}, new(client.Reply))
		}
		equal(t, "ledgers", slices.Sorted(maps.Keys(c.ledgers)), []string{"3", "4", "again", "present"})
	})
}

func TestLedgerIsSettledOnlyWhenTheSessionHasAllSubscriptions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		task            task
		wasDenied, want bool
	}{
		"complete":           {task: task{session: 2, isComplete: true}, want: true},
		"more are to come":   {task: task{session: 2}},
		"an earlier session": {task: task{session: 1, isComplete: true}},
		"one was denied":     {task: task{session: 2, isComplete: true}, wasDenied: true},
	} {
		cloud, _ := newTestCloud(t, nil)
		l := &link{session: 2, ledger: new(ledger), wasDenied: c.wasDenied}
		c.task.lastInterest = 1
		cloud.settle(l, c.task)
		if got := !l.ledger.Lacks(1, gaps.Stamp(1)); got != c.want {
			t.Errorf("%s: settled: %t, want %t", name, got, c.want)
		}
	}
}
