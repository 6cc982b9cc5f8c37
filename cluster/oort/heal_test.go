package oort_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/cluster/oort"
)

// After a partition that outlasts the links' sessions, the comets rejoin at once, without another backoff.
func TestLongCutHealsAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newMembers()
		a := start(t, plan{members: m})
		var reached atomic.Pointer[time.Time]
		b := start(t, plan{members: m, change: func(c *oort.Config) {
			dial := c.Dial
			c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				if err == nil {
					reached.CompareAndSwap(nil, new(time.Now()))
				}
				return conn, err
			}
		}})
		m.set(a, b)
		mesh(t, a, b)
		heal := a.cutFrom(b)
		time.Sleep(time.Minute) // the sessions of the links end, and the pauses grow to 5 s or more
		reached.Store(nil)
		heal()
		mesh(t, a, b)
		if took := time.Since(*reached.Load()); took > time.Second {
			t.Errorf("joined %v after it was reached", took)
		}
	})
}

func TestSubscribeThatACutHasLostIsRepeated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newMembers()
		a, b := start(t, plan{members: m}), start(t, plan{members: m})
		m.set(a, b)
		mesh(t, a, b)
		u, v := a.user(t), b.user(t)
		links := a.host.With(b.host)
		links.Swallow()
		time.AfterFunc(time.Second, func() { links.Cut(); links.Heal() })
		u.subscribe("/chat")
		mesh(t, a, b)
		v.publish("/chat", "1")
		u.gets("/chat 1")
	})
}

// Without gossip, two comets that know each other only from a third forget each other during a long cut.
func TestForgottenCometsMeetAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		first := start(t, plan{})
		know := func(c *oort.Config) { c.Static = []string{first.url} }
		a, b := start(t, plan{change: know}), start(t, plan{change: know})
		mesh(t, first, a, b)
		heal := a.cutFrom(b)
		forgetAfter := oort.DefaultConfig().ForgetAfter
		time.Sleep(forgetAfter + time.Second)
		heal()
		time.Sleep(time.Minute)
		mesh(t, first, a, b)

		// One that has really gone is still forgotten.
		b.host.Swallow()
		time.Sleep(2 * forgetAfter)
		if peers := append(first.cloud.Peers(), a.cloud.Peers()...); len(peers) != 2 {
			t.Errorf("the two that are left have the peers %+v", peers)
		}
	})
}
