//go:build e2e

package relay

import (
	"strings"
	"sync"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// receipts collects what an application reports about its requests.
type receipts struct {
	mu      sync.Mutex
	byID    map[string]receipt
	changed chan struct{} // Each report closes and replaces it.
}

func newReceipts() *receipts {
	return &receipts{byID: map[string]receipt{}, changed: make(chan struct{})}
}

// record takes a line such as "7 head GET /page". It appends, so that a request that arrives twice fails the test.
func (r *receipts) record(line string) {
	id, report, _ := strings.Cut(line, " ")
	part, text, _ := strings.Cut(report, " ")
	r.mu.Lock()
	defer r.mu.Unlock()
	got := r.byID[id]
	switch part {
	case "head":
		got.head += text
	case "body":
		got.body += text
	}
	r.byID[id] = got
	close(r.changed)
	r.changed = make(chan struct{})
}

// await returns a request's receipt as soon as it is the expected one, or else when patience runs out.
func (r *receipts) await(id string, expected receipt) receipt {
	timeout := time.After(proc.Patience)
	for {
		r.mu.Lock()
		got := r.byID[id]
		changed := r.changed
		r.mu.Unlock()
		if got == expected {
			return got
		}
		select {
		case <-changed:
		case <-timeout:
			return got
		}
	}
}
