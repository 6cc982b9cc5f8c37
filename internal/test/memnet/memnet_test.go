package memnet_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/nettest"

	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const latency = time.Millisecond

// pair is two hosts with a connection from a to b, and a socket for packets on each.
type pair struct {
	*testing.T
	network        *memnet.Network
	a, b           *memnet.Host
	ln             net.Listener // of b
	client, server *memnet.Conn
	pa, pb         net.PacketConn
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newPair(t *testing.T, latency time.Duration) *pair {
	p := &pair{T: t, network: memnet.New(latency)}
	p.a, p.b = p.network.Host("a"), p.network.Host("b")
	p.ln = must(p.b.Listen(":80"))
	p.client = must(p.a.DialContext(t.Context(), "tcp", "b:80")).(*memnet.Conn)
	p.server = must(p.ln.Accept()).(*memnet.Conn)
	p.pa, p.pb = must(p.a.ListenPacket(":53")), must(p.b.ListenPacket(":53"))
	return p
}

func withPair(t *testing.T, test func(*pair)) {
	t.Helper()
	testenv.Run(t, func(t *testing.T) { test(newPair(t, latency)) })
}

func (p *pair) is(what string, got, want error) {
	p.Helper()
	if !errors.Is(got, want) {
		p.Errorf("%s: %v, want %v", what, got, want)
	}
}

// reads checks what arrives within a second, and the error after it.
func (p *pair) reads(c net.Conn, want string, wantErr error) {
	p.Helper()
	c.SetReadDeadline(time.Now().Add(time.Second))
	got, err := io.ReadAll(c)
	if err == nil {
		err = io.EOF
	}
	if string(got) != want || !errors.Is(err, wantErr) {
		p.Errorf("read %q and %v, want %q and %v", got, err, want, wantErr)
	}
}

func write(c net.Conn, text string) error {
	_, err := io.WriteString(c, text)
	return err
}

func dial(from *memnet.Host, address string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, err := from.DialContext(ctx, "tcp", address)
	return err
}

// packets returns what arrives within a second.
func packets(c net.PacketConn) (all string) {
	c.SetReadDeadline(time.Now().Add(time.Second))
	for buf := make([]byte, 16); ; {
		n, _, err := c.ReadFrom(buf)
		if err != nil {
			return all
		}
		all += string(buf[:n])
	}
}

func TestConnIsANetConn(t *testing.T) {
	t.Parallel()
	nettest.TestConn(t, func() (c1, c2 net.Conn, stop func(), err error) {
		p := newPair(t, 0)
		return p.client, p.server, func() { p.client.Close(); p.server.Close() }, nil
	})
}

func TestAddresses(t *testing.T) {
	withPair(t, func(p *pair) {
		if got := p.client.RemoteAddr().(*net.TCPAddr).String(); got != p.b.Addr(80) || p.a.Addr(80) == got {
			p.Errorf("connected to %s; a is %s, b is %s", got, p.a.Addr(80), p.b.Addr(80))
		}
		first, second := p.server.RemoteAddr(), must(p.a.DialContext(p.Context(), "tcp", p.b.Addr(80))).LocalAddr()
		if first.String() != p.client.LocalAddr().String() || first.String() == second.String() {
			p.Errorf("%v is seen as %v, and the next connection is %v", p.client.LocalAddr(), first, second)
		}
		p.is("a free port", dial(p.a, must(p.b.Listen("0.0.0.0:0")).Addr().String()), nil)
		p.is("a closed port", dial(p.a, "b:81"), syscall.ECONNREFUSED)
		if _, ok := errors.AsType[*net.DNSError](dial(p.a, "nobody:80")); !ok {
			p.Error("an unknown name is no DNS error")
		}
		for address, want := range map[string]error{":80": syscall.EADDRINUSE, "a:90": syscall.EADDRNOTAVAIL} {
			_, err := p.b.Listen(address)
			p.is(address, err, want)
		}
		for _, address := range []string{"b", "b:http", "b:65536"} {
			if _, ok := errors.AsType[*net.AddrError](dial(p.a, address)); !ok {
				p.Errorf("%q is no bad address", address)
			}
		}
	})
}

func TestLatency(t *testing.T) {
	withPair(t, func(p *pair) {
		began := time.Now()
		dial(p.a, "b:80")
		write(p.client, "x")
		must(p.server.Read(make([]byte, 1)))
		p.pa.WriteTo([]byte("x"), p.pb.LocalAddr())
		_, from, _ := p.pb.ReadFrom(make([]byte, 1))
		if took := time.Since(began); took != 4*latency || from.String() != p.a.Addr(53) {
			p.Errorf("a dial, a write and a packet from %v took %v", from, took)
		}
	})
}

func TestWritesWaitForRoomAndDoNotMix(t *testing.T) {
	withPair(t, func(p *pair) {
		const size = 3 * memnet.BufferSize
		p.client.SetWriteDeadline(time.Now().Add(time.Second))
		n, err := p.client.Write(make([]byte, size))
		p.is("a write that nobody reads", err, os.ErrDeadlineExceeded)
		if n != memnet.BufferSize {
			p.Errorf("wrote %d bytes", n)
		}
		p.client.SetWriteDeadline(time.Time{})
		var writers sync.WaitGroup
		for _, letter := range []string{"a", "b", "c"} {
			writers.Go(func() { p.client.Write(bytes.Repeat([]byte(letter), size)) })
		}
		go func() { writers.Wait(); p.client.Close() }()
		got := must(io.ReadAll(p.server))[n:]
		for range 3 {
			if bytes.Count(got[:size], got[:1]) != size {
				p.Fatal("two writes were mixed")
			}
			got = got[size:]
		}
	})
}

func TestEnds(t *testing.T) {
	for name, test := range map[string]func(*pair){
		"half-close": func(p *pair) {
			write(p.client, "question")
			p.client.CloseWrite()
			p.is("a write after it", write(p.client, "more"), syscall.EPIPE)
			p.reads(p.server, "question", io.EOF)
			write(p.server, "answer")
			p.server.Close()
			p.reads(p.client, "answer", io.EOF)
		},
		"writing to a closed peer": func(p *pair) {
			p.server.Close()
			p.reads(p.client, "", io.EOF)
			p.is("the first write", write(p.client, "x"), nil)
			time.Sleep(time.Second)
			p.is("the second write", write(p.client, "x"), syscall.EPIPE)
			p.reads(p.server, "", net.ErrClosed)
			p.is("a second Close", p.server.Close(), net.ErrClosed)
		},
		"linger 0": func(p *pair) {
			write(p.client, "last")
			p.client.SetLinger(0)
			p.client.Close()
			p.reads(p.server, "last", syscall.ECONNRESET)
			p.is("a write", write(p.server, "x"), syscall.ECONNRESET)
			if !p.server.WasReset() {
				p.Error("WasReset is false")
			}
		},
		"closing with unread data": func(p *pair) {
			write(p.client, "unread")
			time.Sleep(time.Second)
			p.server.Close()
			p.reads(p.client, "", syscall.ECONNRESET)
		},
		"a listener closes": func(p *pair) {
			waiting := must(p.a.DialContext(p.Context(), "tcp", "b:80"))
			p.ln.Close()
			_, err := p.ln.Accept()
			p.is("Accept", err, net.ErrClosed)
			p.reads(waiting, "", syscall.ECONNRESET)
			p.reads(p.client, "", os.ErrDeadlineExceeded)
		},
		"a hang-up is reported without a read": func(p *pair) {
			calls := make(chan string, 2)
			p.server.OnHangup(func() { calls <- "wanted" })
			p.server.OnHangup(func() { calls <- "cancelled" })()
			write(p.client, "x")
			time.Sleep(time.Second)
			if len(calls) != 0 {
				p.Error("data counts as a hang-up")
			}
			p.client.CloseWrite()
			time.Sleep(time.Second)
			if len(calls) != 1 || <-calls != "wanted" || p.server.WasReset() {
				p.Error("not reported exactly once, or as a reset")
			}
		},
	} {
		t.Run(name, func(t *testing.T) { withPair(t, test) })
	}
}

// The table of the package comment. All faults are those of b.
func TestFaults(t *testing.T) {
	const sent = "x"
	hangs, silent := context.DeadlineExceeded, os.ErrDeadlineExceeded
	for _, c := range []struct {
		name                  string
		fault                 func(*pair)
		dialTo, dialFrom      error
		read                  error
		data, dataHealed      string
		packet, packetsHealed string
	}{
		{"none", func(*pair) {}, nil, nil, silent, sent, "", sent, ""},
		{"cut", func(p *pair) { p.b.Cut() }, nil, nil, syscall.ECONNRESET, "", "", sent, ""},
		{"refuse", func(p *pair) { p.b.Refuse() }, syscall.ECONNREFUSED, syscall.ECONNREFUSED, silent, sent, "", "", ""},
		{"swallow", func(p *pair) { p.b.Swallow() }, hangs, hangs, silent, "", sent, "", ""},
		{"freeze", func(p *pair) { p.b.Freeze() }, nil, hangs, silent, "", sent, "", sent},
		{"with a", func(p *pair) { p.b.With(p.a).Swallow() }, hangs, hangs, silent, "", sent, "", ""},
		{"with another", func(p *pair) { p.b.With(p.network.Host("c")).Swallow() }, nil, nil, silent, sent, "", sent, ""},
		{"port of the packets", func(p *pair) { p.b.Port(53).Swallow(); p.b.Port(53).Cut() }, nil, nil, silent, sent, "", "", ""},
		{"port of the connections", func(p *pair) { p.b.Port(80).Swallow() }, hangs, hangs, silent, "", sent, sent, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			withPair(t, func(p *pair) {
				must(p.a.Listen(":80"))
				write(p.client, sent) // both are on their way when the fault begins
				p.pa.WriteTo([]byte(sent), p.pb.LocalAddr())
				c.fault(p)
				p.is("a dial to b", dial(p.a, "b:80"), c.dialTo)
				p.is("a dial from b", dial(p.b, "a:80"), c.dialFrom)
				p.reads(p.server, c.data, c.read)
				during := packets(p.pb)
				p.network.Heal()
				p.reads(p.server, c.dataHealed, c.read)
				if after := packets(p.pb); during != c.packet || after != c.packetsHealed {
					p.Errorf("packets: %q, and %q when healed", during, after)
				}
			})
		})
	}
}

func TestHealEndsOneScope(t *testing.T) {
	withPair(t, func(p *pair) {
		p.a.Swallow()
		p.b.Swallow()
		began := time.Now()
		time.AfterFunc(time.Minute, p.a.Heal)
		time.AfterFunc(time.Hour, p.b.Heal)
		must(p.a.DialContext(p.Context(), "tcp", "b:80"))
		if took := time.Since(began); took != time.Hour {
			p.Errorf("the dial took %v", took)
		}
	})
}

func TestRemotePortIsOneSided(t *testing.T) {
	withPair(t, func(p *pair) {
		must(p.a.Listen(":80"))
		p.a.RemotePort(80).Refuse()
		_, err := p.a.DialContext(p.Context(), "tcp", "b:80")
		p.is("from a", err, syscall.ECONNREFUSED)
		_, err = p.b.DialContext(p.Context(), "tcp", "a:80")
		p.is("to a", err, nil)
	})
}

func TestTraffic(t *testing.T) {
	withPair(t, func(p *pair) {
		is := func(port uint16, wantConns int, wantSent int64) {
			if conns, sent := p.network.Traffic(port); conns != wantConns || sent != wantSent {
				p.Errorf("port %d: %d connections and %d bytes, want %d and %d", port, conns, sent, wantConns, wantSent)
			}
		}
		must(p.client.Write([]byte("ask")))
		must(p.server.Write([]byte("answer")))
		must(p.pa.WriteTo([]byte("ping"), p.pb.LocalAddr()))
		is(80, 1, 9)
		is(53, 0, 4)
		p.client.Close()
		is(80, 0, 9)
	})
}

func TestKill(t *testing.T) {
	withPair(t, func(p *pair) {
		must(p.a.Listen(":80"))
		write(p.server, "last")
		p.b.Kill()
		p.reads(p.client, "last", io.EOF)
		p.is("a dial to it", dial(p.a, "b:80"), syscall.ECONNREFUSED)
		p.is("a dial from it", dial(p.b, "a:80"), net.ErrClosed)
		_, err := p.pb.WriteTo([]byte("x"), p.pa.LocalAddr())
		p.is("a packet from it", err, net.ErrClosed)

		next := p.network.Host("b")
		must(next.Listen(":80"))
		must(next.ListenPacket(":53"))
		p.ln.Close() // the old process cannot close what the next one has opened
		p.is("a dial to the next process", dial(p.a, p.b.Addr(80)), nil)
		_, err = p.b.Listen(":81")
		p.is("the old process listens", err, net.ErrClosed)
	})
}
