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

// uncounted hides from a comet that a link offers to count, so that it falls back on the ack extension, as CometD's
// servers do. It cuts the connection after a number of bytes.
type uncounted struct {
	net.Conn
	hidden, left *atomic.Int64 // offers that were hidden; bytes until the next cut, if positive
}

func (c uncounted) Write(p []byte) (int, error) {
	p = slices.Clone(p)
	plain := slices.Clone(p)
	if p[0] == 0x81 && p[1]&0x7f == 126 { // a masked text frame of a handshake's size
		for i := range plain[8:] {
			plain[8+i] ^= p[4+i%4]
		}
	}
	if i := bytes.Index(plain, []byte(bayeux.ExtReceived)); i >= 0 {
		p[i] ^= 'h' ^ 'v'
		c.hidden.Add(1)
	}
	return c.Conn.Write(p)
}

func (c uncounted) Read(p []byte) (int, error) {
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
				var hidden, left atomic.Int64
				m := newMembers()
				a := start(t, plan{members: m, comet: func(c *comet.Config) { c.AllowedTransports = []string{transport} }})
				b := start(t, plan{members: m, change: func(c *oort.Config) {
					dial := c.Dial
					c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
						conn, err := dial(ctx, network, address)
						if err != nil {
							return nil, err
						}
						return uncounted{conn, &hidden, &left}, nil
					}
				}})
				m.set(a, b)
				mesh(t, a, b)
				s := newStream(t, a, b)
				for cutAfter := int64(1); cutAfter < 12_000; cutAfter += 997 {
					left.Store(cutAfter)
					s.publish(50, 200)
					s.arrived(0)
					if left.Load() > 0 {
						t.Fatal("nothing was cut")
					}
					time.Sleep(time.Second)
				}
				if n := hidden.Load(); n != 1 {
					t.Errorf("%d offers to count were hidden, want that of one handshake", n)
				}
			})
		})
	}
}
