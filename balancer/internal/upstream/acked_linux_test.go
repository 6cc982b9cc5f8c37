package upstream

import (
	"net"
	"os"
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

// A system that does not count acknowledged bytes reports 0, as Linux does for a socket that is not connected.
func TestAcksThatAreNotCounted(t *testing.T) {
	for _, family := range []int{unix.AF_INET, unix.AF_UNIX} {
		fd, err := unix.Socket(family, unix.SOCK_STREAM, 0)
		if err != nil {
			t.Fatal(err)
		}
		file := os.NewFile(uintptr(fd), "")
		raw, _ := file.SyscallConn()
		if n, known := Acked(raw); known {
			t.Errorf("family %d: %d bytes are known to be acknowledged", family, n)
		}
		file.Close()
	}
}
