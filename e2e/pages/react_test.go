//go:build e2e

package pages

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestUseRoom(t *testing.T) { useRoom(t, tokenLife+time.Second) }

// useRoom runs the hook of docs/reference/frameworks.md over TLS. The messages of a room are rising numbers, and no render may
// lack one or have one twice.
func useRoom(t *testing.T, offline time.Duration) {
	t.Parallel()
	r := newReactSite(t)
	for range 25 {
		r.publish()
	}
	r.network.Interrupt(cut.Down)
	r.browser = browse(t, r.origin, r.trust...)
	proc.Until(t, 2*proc.Patience, "the page has tried both transports in vain", func() error {
		if r.network.Accepted() < 3 {
			return errors.New("not yet")
		}
		return nil
	})
	r.network.Restore()
	r.awaitNumbers(6)

	tokens := r.tokens.Load()
	r.publishUntil(func() bool { return r.tokens.Load() >= tokens+2 })
	r.awaitNumbers(6)

	proc.Until(t, proc.Patience, "the page's comet is killed", r.killComet)
	killed := r.published
	r.publishUntil(func() bool { return r.published >= killed+5 })
	r.awaitNumbers(6)

	// Chromium's emulation alone would leave the WebSocket open.
	r.browser.enter("offline")
	r.network.Interrupt(cut.Down)
	back := time.Now().Add(offline)
	r.publishUntil(func() bool { return time.Now().After(back) })
	r.await("the page knows that it is offline", func(v view) bool { return v.Status == "connecting" })
	r.network.Restore()
	r.browser.enter("online")
	r.awaitNumbers(6)
	t.Logf("caught up %v after the network's return; %d messages and %d tokens in all", time.Since(back), r.published, r.tokens.Load())

	r.browser.enter("/rooms/2")
	r.await("the other room is empty", func(v view) bool { return len(v.Numbers) == 0 && len(v.Users) == 1 })
	r.browser.enter("/rooms/1")
	r.awaitNumbers(r.published - 19)
	r.browser.enter("/closed")
	r.await("a refusal is shown", func(v view) bool { return v.Error == "denied_by_not_granting" && len(v.Numbers) == 0 })
	r.browser.enter("/rooms/2", "7")
	r.await("what Ann sends has her name", func(v view) bool {
		return slices.Equal(v.Numbers, []int{7}) && v.Sender == "ann" && v.Error == ""
	})
	for _, item := range r.browser.shown() {
		if v := r.parse(item); len(v.Numbers) > 0 && !slices.Equal(v.Numbers, numbers(v.Numbers[0], v.Numbers[len(v.Numbers)-1])) {
			t.Fatalf("a render has %v", v.Numbers)
		}
	}
}

// view is what testdata/clients/react/app reports of a render.
type view struct {
	Status, Sender, Error string
	Numbers               []int
	Users                 []string
}

func (r *reactSite) parse(item string) (v view) {
	r.t.Helper()
	if err := json.Unmarshal([]byte(item), &v); err != nil {
		r.t.Fatalf("the page shows %q", item)
	}
	return v
}

func (r *reactSite) await(what string, holds func(view) bool) {
	r.t.Helper()
	proc.Until(r.t, proc.Patience, what, func() error {
		if all := r.browser.shown(); len(all) == 0 || !holds(r.parse(all[len(all)-1])) {
			return fmt.Errorf("the last render is %s", all[max(0, len(all)-1):])
		}
		return nil
	})
}

// awaitNumbers waits until the page shows Ann, and all that was published from a number on.
func (r *reactSite) awaitNumbers(first int) {
	r.t.Helper()
	r.await(fmt.Sprintf("the page shows %d to %d", first, r.published), func(v view) bool {
		return v.Status == "connected" && slices.Equal(v.Users, []string{"ann"}) && slices.Equal(v.Numbers, numbers(first, r.published))
	})
}

func numbers(first, last int) (all []int) {
	for n := first; n <= last; n++ {
		all = append(all, n)
	}
	return all
}

// publishUntil publishes ten messages a second.
func (r *reactSite) publishUntil(done func() bool) {
	r.t.Helper()
	deadline := time.Now().Add(3 * proc.Patience)
	for tick := time.Tick(100 * time.Millisecond); !done(); <-tick {
		if time.Now().After(deadline) {
			r.t.Fatal("published for too long")
		}
		r.publish()
	}
}
