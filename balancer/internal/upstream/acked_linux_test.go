package upstream

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// If the write sees a reset, the read sees only EOF, and bytes that the comet has read may be unacknowledged.
func TestResetWithinARequest(t *testing.T) {
	p := NewPool(t, nil)
	w, other := p.Take(true)
	if fail := w.sendRequest(testRequest); fail != nil {
		t.Fatal(fail)
	}
	answerOn(t, other)
	if fail := w.awaitAnswer(&Request{Wait: time.Second}, goAhead); fail != nil {
		t.Fatal(fail)
	}
	w.TakeBuffered()
	raw, err := other.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0) })
	if fail := w.sendRequest(testRequest); fail != nil {
		t.Fatal(fail)
	}
	other.Read(make([]byte, 1))
	abort(other)
	for err = nil; err == nil; { // until the write is told
		_, err = w.Conn.Write([]byte("x")) // as if it were the rest of the request
	}
	w.noteWrite(0, err)
	if fail := w.awaitAnswer(&Request{Wait: time.Second}, goAhead); fail == nil || fail.Stage != Sent {
		t.Error(fail)
	}
	w.Close()
}

// A system that does not count acknowledged bytes reports 0, even for an open connection.
func TestAcksThatAreNotCounted(t *testing.T) {
	for acked, want := range map[uint64]bool{0: false, 1: true, 100: true} {
		if n, known := ackedOf(&unix.TCPInfo{Bytes_acked: acked}, nil); n != acked || known != want {
			t.Errorf("%d: %d, known %v", acked, n, known)
		}
	}
	if _, known := ackedOf(nil, unix.ENOPROTOOPT); known {
		t.Error("it is known of no connection of TCP")
	}
}
