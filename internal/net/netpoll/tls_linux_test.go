package netpoll

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/panicguard"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// secured is a running set with one connection of TLS, whose handshake is over.
func secured(t *testing.T, under, accepted net.Conn) (p *Conn, client *tls.Conn, server *TLS) {
	t.Helper()
	s := New()
	running(t, s)
	cert, err := tls.LoadX509KeyPair(tlstest.New(t).Pair(t, t.TempDir(), time.Now().Add(time.Hour)))
	if err != nil {
		t.Fatal(err)
	}
	server = Server(accepted, &tls.Config{Certificates: []tls.Certificate{cert}, DynamicRecordSizingDisabled: true}).(*TLS)
	if _, ok := s.Conn(server); ok {
		t.Error("it can wait before its handshake")
	}
	client = tls.Client(under, &tls.Config{InsecureSkipVerify: true})
	shaken := make(chan error, 1)
	go func() { shaken <- client.Handshake() }()
	if err := errors.Join(server.Handshake(), <-shaken); err != nil {
		t.Fatal(err)
	}
	return conn(t, s, server), client, server
}

func unixPair(t *testing.T) (client, server *net.UnixConn) {
	t.Helper()
	ln, err := net.Listen("unix", filepath.Join(t.TempDir(), "socket"))
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	c, err := net.Dial("unix", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	s, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(); s.Close() })
	return c.(*net.UnixConn), s.(*net.UnixConn)
}

// Input that package tls has buffered is reported as readable, although epoll cannot see it.
func TestTLSReportsBufferedInput(t *testing.T) {
	a, b := testenv.TCPPair(t)
	p, client, server := secured(t, a, b)
	w := make(events, 1)
	for _, first := range []func([]byte) (int, error){server.Read, p.TryRead} {
		if _, err := client.Write([]byte("two parts")); err != nil {
			t.Fatal(err)
		}
		p.Arm(Readable, w)
		w.next(t, "the record")
		if n, err := first(make([]byte, 4)); n != 4 || err != nil {
			t.Fatal(n, err)
		}
		p.Arm(Readable, w)
		w.next(t, "its rest")
		buf := make([]byte, 9)
		if n, err := p.TryRead(buf); string(buf[:n]) != "parts" || err != nil {
			t.Fatalf("%q %v", buf[:n], err)
		}
		if _, err := p.TryRead(buf); !errors.Is(err, ErrAgain) {
			t.Fatal(err)
		}
	}
	client.Close()
	p.Arm(Readable, w)
	w.next(t, "the end")
	for range 2 {
		if _, err := p.TryRead(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Error(err)
		}
	}
	if !p.PeerClosed() {
		t.Error("the client has not gone")
	}
}

// Data arrives whole and once, however small the socket's buffer, with both blocking and non-blocking writes.
func TestTLSWritesOnceWhateverThereIsRoomFor(t *testing.T) {
	a, b := unixPair(t)
	if err := b.SetWriteBuffer(1); err != nil { // which then takes records in part
		t.Fatal(err)
	}
	p, client, server := secured(t, a, b)
	sent := make([]byte, 3<<20)
	_, _ = rand.Read(sent)
	got := make(chan []byte, 1)
	go func() {
		all, _ := io.ReadAll(client)
		got <- all
	}()
	w := make(events, 1)
	kept := 0
	for rest, turn := sent, 0; len(rest) > 0; turn++ {
		piece := rest[:min(len(rest), 1+turn*997%50_000)]
		n, err := p.TryWrite(piece)
		if (n < len(piece)) != errors.Is(err, ErrAgain) || (err != nil && !errors.Is(err, ErrAgain)) {
			t.Fatalf("%d of %d bytes: %v", n, len(piece), err)
		}
		if server.nextByteBuffered {
			kept++
		}
		rest = rest[n:]
		switch {
		case err == nil:
		case turn%2 == 0:
			p.Arm(Writable, w)
			w.next(t, "room")
		default:
			n, err := server.Write(piece[n:])
			if err != nil {
				t.Fatal(err)
			}
			rest = rest[n:]
		}
	}
	if kept == 0 {
		t.Error("each record had room")
	}
	server.Close()
	if all := <-got; !bytes.Equal(all, sent) {
		t.Errorf("%d bytes came of %d, or others", len(all), len(sent))
	}
}

// A client that provokes TLS replies and never reads them gets an error.
func TestTLSOutputBufferIsBounded(t *testing.T) {
	a, b := testenv.TCPPair(t)
	_, _, server := secured(t, a, b)
	for {
		_, err := server.socket.Write(make([]byte, 1000))
		if n := len(server.socket.buffered); n > maxBuffered {
			t.Fatalf("%d bytes are kept", n)
		}
		if err != nil {
			break
		}
	}
}

// drillConn panics when package tls asks it for a record.
type drillConn struct{ net.Conn }

func (drillConn) Read([]byte) (int, error) { panic(panicguard.Drill) }

func TestTLSReadsNothingAfterAPanic(t *testing.T) {
	t.Parallel()
	under, accepted := unixPair(t)
	polled, client, server := secured(t, under, accepted)
	reports := 0
	server.OnPanic(func(net.Addr, *panicguard.Panic) { reports++ })
	server.socket.Conn = drillConn{server.socket.Conn}
	if _, err := client.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	for _, read := range []func([]byte) (int, error){server.Read, polled.TryRead, server.Read} {
		n, err := read(make([]byte, 1))
		if _, ok := errors.AsType[*panicguard.Panic](err); !ok || n != 0 {
			t.Errorf("read %d bytes, error %v", n, err)
		}
	}
	if reports != 1 {
		t.Errorf("%d reports", reports)
	}
}
