package netpoll

import (
	"errors"
	"net"
	"testing"

	"github.com/halleycomet/halley/internal/net/contain"
)

// drillConn panics when package tls asks it for a record.
type drillConn struct{ net.Conn }

func (drillConn) Read([]byte) (int, error) { panic(contain.Drill) }

func TestTLSReadsNothingAfterAPanic(t *testing.T) {
	t.Parallel()
	under, accepted := unixPair(t)
	polled, client, server := secured(t, under, accepted)
	reports := 0
	server.OnPanic(func(net.Addr, *contain.Panic) { reports++ })
	server.socket.Conn = drillConn{server.socket.Conn}
	if _, err := client.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	for _, read := range []func([]byte) (int, error){server.Read, polled.TryRead, server.Read} {
		n, err := read(make([]byte, 1))
		if _, ok := errors.AsType[*contain.Panic](err); !ok || n != 0 {
			t.Errorf("read %d bytes, error %v", n, err)
		}
	}
	if reports != 1 {
		t.Errorf("%d reports", reports)
	}
}
