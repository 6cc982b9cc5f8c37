package tunnel

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// fakeTunnel is a tunnel that notes how it was ended.
type fakeTunnel struct {
	set      *Set
	opened   time.Time
	midFrame bool

	wish   atomic.Uint32
	askAt  time.Time
	shutAt time.Time
	why    CloseReason
}

func (c *fakeTunnel) CloseGracefully(why CloseReason) {
	c.wish.Store(uint32(why))
	c.askAt, c.why = time.Now(), why
	if !c.midFrame {
		c.set.Remove(c)
	}
}

func (c *fakeTunnel) CloseNow(why CloseReason) {
	c.shutAt, c.why = time.Now(), why
	c.set.Remove(c)
}

func (c *fakeTunnel) GracefulReason() CloseReason { return CloseReason(c.wish.Load()) }

func (c *fakeTunnel) Opened() time.Time { return c.opened }

func fill(s *Set, n int) []*fakeTunnel {
	all := make([]*fakeTunnel, n)
	for i := range all {
		all[i] = &fakeTunnel{set: s, opened: time.Now()}
		s.Add(all[i])
	}
	return all
}

// The ends of many tunnels are spread evenly over the window, whatever their number.
func TestCloseGraduallyIsEven(t *testing.T) {
	for _, n := range []int{1, 3, 100, 9000} {
		testenv.Run(t, func(t *testing.T) {
			const window = 10 * time.Second
			s := NewSet()
			all := fill(s, n)
			began := time.Now()
			s.CloseGradually(t.Context(), Draining, window, 0)
			if took := time.Since(began); took > window || (n >= 100 && took < window*8/10) {
				t.Errorf("%d tunnels took %v", n, took)
			}
			var at []time.Duration
			for _, c := range all {
				if c.why != Draining || c.askAt.IsZero() || !c.shutAt.IsZero() {
					t.Fatalf("ended by %v, asked at %v, shut at %v", c.why, c.askAt, c.shutAt)
				}
				at = append(at, c.askAt.Sub(began))
			}
			// In no second are there more than a tenth of them and a little.
			for i, from := range slices.Sorted(slices.Values(at)) {
				n := 0
				for _, d := range at {
					if d >= from && d < from+window/10 {
						n++
					}
				}
				if n > len(at)/10+len(at)/50+2 {
					t.Fatalf("from number %d on %d of %d end within a tenth of the window", i, n, len(at))
				}
				if len(at) > 1000 && i > 0 {
					break
				}
			}
		})
	}
}

// Tunnels added meanwhile are closed too, and slow ones get a grace after the window.
func TestCloseGraduallyLatecomersAndFrames(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		const window = 10 * time.Second
		s := NewSet()
		all := fill(s, 20)
		all[7].midFrame = true
		began := time.Now()
		var late *fakeTunnel
		var wg sync.WaitGroup
		wg.Go(func() {
			time.Sleep(5 * time.Second)
			late = fill(s, 1)[0]
		})
		s.CloseGradually(t.Context(), Draining, window, 0)
		wg.Wait()
		if took := time.Since(began); took != window+closeGrace {
			t.Errorf("took %v", took)
		}
		if late.askAt.IsZero() || late.askAt.Sub(began) > window*9/10+closeStep {
			t.Errorf("the latecomer was asked at %v", late.askAt)
		}
		if c := all[7]; c.askAt.IsZero() || c.shutAt.Sub(began) != window+closeGrace || c.why != Draining {
			t.Errorf("within a frame: asked at %v, shut at %v by %v", c.askAt, c.shutAt, c.why)
		}
		if s.Len() != 0 {
			t.Errorf("%d are left", s.Len())
		}
	})
}

// A tunnel is not closed before its minimum age, however short the window.
func TestCloseGraduallyWaitsForTheYoung(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		const age = time.Second
		s := NewSet()
		old := fill(s, 1)[0]
		time.Sleep(age)
		began := time.Now()
		young := fill(s, 3)
		var wg sync.WaitGroup
		wg.Go(func() {
			time.Sleep(age / 2)
			young = append(young, fill(s, 1)...)
		})
		s.CloseGradually(t.Context(), Stopping, 100*time.Millisecond, age)
		wg.Wait()
		if took := old.askAt.Sub(began); took > 100*time.Millisecond {
			t.Errorf("the old one was asked after %v", took)
		}
		for i, c := range young {
			if at := c.askAt.Sub(c.opened); at < age || at > age+closeStep || !c.shutAt.IsZero() {
				t.Errorf("number %d was asked at the age of %v, and shut at %v", i, at, c.shutAt)
			}
		}
	})
}

// Without a window all end at once; when ctx ends the rest goes on.
func TestCloseGraduallyBounds(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := NewSet()
		fill(s, 100)
		began := time.Now()
		s.CloseGradually(t.Context(), Stopping, 0, 0)
		if s.Len() != 0 || time.Since(began) != 0 {
			t.Errorf("%d are left after %v", s.Len(), time.Since(began))
		}
		fill(s, 100)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { s.CloseGradually(ctx, Stopping, 10*time.Second, 0) })
		time.Sleep(5 * time.Second)
		cancel()
		wg.Wait()
		if n := s.Len(); n < 40 || n > 60 {
			t.Errorf("%d are left after half of the window", n)
		}
	})
}
