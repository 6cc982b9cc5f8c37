//go:build e2e

package pages

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// browser has a page open, and remembers the items that have appeared in its lists.
type browser struct {
	tb      testing.TB
	process *proc.Process
	mu      sync.Mutex
	items   []string // guarded by mu
}

func browse(tb testing.TB, url string, flags ...string) *browser {
	tb.Helper()
	b := &browser{tb: tb}
	b.process = peer.ReadPage(tb, url, func(item string) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.items = append(b.items, item)
	}, flags...)
	return b
}

// enter gives it lines as testdata/clients/browser/read.mjs takes them.
func (b *browser) enter(lines ...string) {
	b.tb.Helper()
	if err := b.process.Send(strings.Join(lines, "\n")); err != nil {
		b.tb.Fatal(err)
	}
}

func (b *browser) shown() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.items)
}

// count returns how many items contain a text.
func (b *browser) count(text string) int {
	return len(slices.DeleteFunc(b.shown(), func(item string) bool { return !strings.Contains(item, text) }))
}

func (b *browser) shows(text string, times int) {
	b.tb.Helper()
	proc.Until(b.tb, proc.Patience, fmt.Sprintf("the page shows %q %d times", text, times), func() error {
		if n := b.count(text); n < times {
			return fmt.Errorf("only %d times in %q", n, b.shown())
		}
		return nil
	})
}

func (b *browser) hasShown(times map[string]int) {
	b.tb.Helper()
	for text, want := range times {
		if got := b.count(text); got != want {
			b.tb.Errorf("the page has shown %q %d times, want %d: %q", text, got, want, b.shown())
		}
	}
}
