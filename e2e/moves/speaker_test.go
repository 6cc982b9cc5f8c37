//go:build e2e

package moves

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// audience is the listeners of all speakers.
type audience struct {
	listeners []listener
	published atomic.Int64
}

// pause is how long a speaker waits for its next message: 100 a second, or 5 while a listener is far behind. Speakers never
// stop altogether, because the listener may be moving, and messages are to cross its move.
func (a *audience) pause() time.Duration {
	const farBehind = 150 // messages
	least := int(a.published.Load()) - farBehind
	if slices.ContainsFunc(a.listeners, func(l listener) bool { return l.progress() < least }) {
		return 200 * time.Millisecond
	}
	return 10 * time.Millisecond
}

// speaker publishes numbered news directly at one comet.
type speaker struct {
	name string
	last atomic.Int64 // the latest number that was accepted
	stop func()
}

func (s *scene) startSpeaker(at *cloud.Comet, to *audience) *speaker {
	s.Helper()
	w := wire.New(s.T, at.URL())
	w.MustHandshake()
	ctx, cancel := context.WithCancel(s.Context())
	ended := make(chan struct{})
	p := &speaker{name: at.Name + " " + w.ClientID, stop: func() { cancel(); <-ended }}
	s.others.Go(func() {
		defer close(ended)
		for n := 1; ctx.Err() == nil; n++ {
			next := time.After(to.pause())
			if reply, err := w.Publish(news, said{By: p.name, N: n}.String()); err != nil || !reply.Successful {
				if ctx.Err() == nil {
					s.Errorf("%s cannot publish: %+v, %v", p.name, reply, err)
				}
				return
			}
			p.last.Store(int64(n))
			to.published.Add(1)
			<-next
		}
	})
	return p
}
