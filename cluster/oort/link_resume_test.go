package oort_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// stream is numbers that are published at one comet and must come to another one, each
// once and in order.
type stream struct {
	t       *testing.T
	channel *comet.Channel
	sent    int
	came    atomic.Int64
}

func newStream(t *testing.T, from, to *node) *stream {
	t.Helper()
	channel, err := from.comet.Channel("/numbers")
	if err != nil {
		t.Fatal(err)
	}
	s := &stream{t: t, channel: channel}
	local := to.comet.NewLocalSession()
	if err := local.Handshake(""); err != nil {
		t.Fatal(err)
	}
	next := 0
	if err := local.Subscribe("/numbers", func(m *bayeux.Message) {
		text, _, _ := strings.Cut(m.Data.Text(), " ")
		got, _ := strconv.Atoi(text)
		if got != next {
			t.Errorf("number %d came instead of %d", got, next)
		}
		next = got + 1
		s.came.Store(int64(next))
	}); err != nil {
		t.Fatal(err)
	}
	return s
}

// publish sends the next n numbers, each with some text.
func (s *stream) publish(n, size int) {
	s.t.Helper()
	text := " " + strings.Repeat("x", size)
	for range n {
		if err := s.channel.Publish(nil, strconv.Itoa(s.sent)+text); err != nil {
			s.t.Fatal(err)
		}
		s.sent++
	}
}

// arrived waits until the last n numbers at most are missing.
func (s *stream) arrived(missing int) {
	s.t.Helper()
	eventually(s.t, func() bool { return int(s.came.Load()) >= s.sent-missing },
		func() string { return fmt.Sprintf("%d of %d came", s.came.Load(), s.sent) })
}

// What is published while the connection of a link breaks, again and again, arrives once
// and in order.
func TestCutsLoseNothing(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		tls    bool
		change func(*comet.Config)
	}{
		{name: "plain"},
		{name: "TLS", tls: true},
		{name: "long-polling", change: func(c *comet.Config) { c.AllowedTransports = []string{"long-polling"} }},
		{name: "several messages in a frame", change: func(c *comet.Config) { c.WebSocketMessagesPerFrame = 0 }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				m := newMembers()
				from, trusting := plan{members: m}, func(*oort.Config) {}
				if tt.tls {
					authority := tlstest.New(t)
					from = secure(t, m, authority, authority, zap.NewNop())
					trusting = from.change
				}
				from.comet = tt.change
				a, b := start(t, from), start(t, plan{members: m, change: trusting})
				m.set(a, b)
				mesh(t, a, b)
				s := newStream(t, a, b)
				for gap := time.Duration(0); gap < 3*latency; gap += latency / 2 { // the cut meets each part of a round trip
					s.publish(200, 200)
					time.Sleep(gap)
					s.publish(200, 200)
					time.Sleep(latency * 3 / 4)
					if came := int(s.came.Load()); came == s.sent {
						t.Fatal("nothing is on its way")
					}
					a.host.With(b.host).Cut()
					s.publish(200, 200)
					s.arrived(0)
					time.Sleep(time.Second)
				}
			})
		})
	}
}

// Likewise with the kernel's sockets, for which a comet has another writer.
func TestCutSocketsLoseNothing(t *testing.T) {
	t.Parallel()
	m, dialled := newMembers(), make(chan net.Conn, 100)
	a := start(t, plan{members: m})
	b := start(t, plan{
		members: m,
		comet:   func(c *comet.Config) { c.MaxQueue = 100_000 }, // what was missing comes at once
		change: func(c *oort.Config) {
			c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, address)
				if err == nil {
					dialled <- conn
				}
				return conn, err
			}
		},
	})
	m.set(a, b)
	mesh(t, a, b)
	s := newStream(t, a, b)
	for range 3 {
		s.publish(2500, 200)
		s.arrived(2000) // a part is on its way
		for len(dialled) > 0 {
			(<-dialled).Close()
		}
		s.publish(500, 200)
		s.arrived(250) // over another connection
	}
	s.arrived(0)
}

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

// dialAndObserve also sets Config.Channels, because the comet takes its peer for a CometD server, and so does not ask it for
// the channels of its clients.
func (m *meddler) dialAndObserve(channels ...string) func(*oort.Config) {
	return func(cfg *oort.Config) {
		m.dial(cfg)
		cfg.Channels = channels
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
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				m, link := newMembers(), &meddler{keys: []string{bayeux.ExtReceived}}
				a := start(t, plan{members: m, comet: func(c *comet.Config) { c.AllowedTransports = []string{transport} }})
				b := start(t, plan{members: m, change: link.dialAndObserve("/numbers")})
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
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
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

// After a partition that outlasts the links' sessions, the comets rejoin at once, without another backoff.
func TestLongCutHealsAtOnce(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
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
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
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
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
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
