package oort_test

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
)

// meddler hides from a comet what a link asks for in its handshake, and cuts the link's connection after some bytes.
// A comet that sees no offer to count falls back on the ack extension, like CometD's servers.
type meddler struct {
	keys         []string     // of the handshake's ext
	hidden, left atomic.Int64 // keys that were hidden; bytes until the next cut, if positive
	down         atomic.Bool  // nothing can be written
}

func (m *meddler) dial(c *oort.Config) {
	dial := c.Dial
	c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return meddledConn{conn, m}, nil
	}
}

type meddledConn struct {
	net.Conn
	*meddler
}

func (c meddledConn) Write(p []byte) (int, error) {
	if c.down.Load() {
		return 0, net.ErrClosed
	}
	p = slices.Clone(p)
	plain := slices.Clone(p)
	if p[0] == 0x81 && p[1]&0x7f == 126 { // a masked text frame of a handshake's size
		for i := range plain[8:] {
			plain[8+i] ^= p[4+i%4]
		}
	}
	for _, key := range c.keys {
		if i := bytes.Index(plain, []byte(`"`+key+`":`)); i >= 0 {
			p[i+1] ^= 'a' ^ 'A'
			c.hidden.Add(1)
		}
	}
	return c.Conn.Write(p)
}

func (c meddledConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if left := c.left.Load(); left > 0 && c.left.Add(-int64(n)) <= 0 {
		c.Close()
		return int(left), net.ErrClosed
	}
	return n, err
}

// A link to a comet that does not count loses and doubles nothing, wherever its connection is cut.
func TestCutsLoseNothingWithTheAckExtension(t *testing.T) {
	t.Parallel()
	for _, transport := range []string{"websocket", "long-polling"} {
		t.Run(transport, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				m, link := newMembers(), &meddler{keys: []string{bayeux.ExtReceived}}
				a := start(t, plan{members: m, comet: func(c *comet.Config) { c.AllowedTransports = []string{transport} }})
				b := start(t, plan{members: m, change: link.dial})
				m.set(a, b)
				mesh(t, a, b)
				s := newStream(t, a, b)
				for cutAfter := int64(1); cutAfter < 12_000; cutAfter += 997 {
					link.left.Store(cutAfter)
					s.publish(50, 200)
					s.arrived(0)
					if link.left.Load() > 0 {
						t.Fatal("nothing was cut")
					}
					time.Sleep(time.Second)
				}
				if n := link.hidden.Load(); n != 1 {
					t.Errorf("%d offers to count were hidden, want that of one handshake", n)
				}
			})
		})
	}
}

// After a cut, a component is asked for its state again only if its comet resends nothing.
func TestCutRenewsSubscriptionsWithoutTheAckExtension(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ hidden, heard []string }{
		"with":    {hidden: []string{bayeux.ExtReceived}},
		"without": {hidden: []string{bayeux.ExtReceived, "ack"}, heard: []string{"subscribe " + toAll}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				m, link := newMembers(), &meddler{keys: tt.hidden}
				a, b := start(t, plan{members: m}), start(t, plan{members: m, change: link.dial})
				m.set(a, b)
				mesh(t, a, b)
				atA, atB := a.part(), b.observer(a)
				b.part()
				atA.heard(b, "join "+b.cloud.ID(), "subscribe "+toAll)
				a.host.With(b.host).Cut()
				time.Sleep(5 * time.Second)
				atA.heard(b, tt.heard...)
				if tt.heard == nil {
					atB.heard(a)
				} else {
					atB.heard(a, "observe "+a.cloud.ID(), "subscribed")
				}
			})
		})
	}
}
