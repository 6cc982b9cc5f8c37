package eventloop

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"golang.org/x/sys/unix"
)

// At the limit of open files, sockets can enter and leave the loop as long as a reserved descriptor is left.
func TestLoopWithoutFiles(t *testing.T) {
	everyKind(t, func(t *testing.T, adopted adopter) {
		testenv.Alone(t, func(t *testing.T) { testWithoutFiles(t, adopted) })
	})
}

func testWithoutFiles(t *testing.T, adopted adopter) {
	l, _ := startLoop(t)
	client, s := adopted(t, l, new(echo))
	sec := s.tls
	var conn net.Conn
	var err error
	do(t, l, func() { conn, err = s.Release() })
	if err != nil {
		t.Fatal(err)
	}
	back := testenv.TakeFiles(t)
	for i := range 3 * reserveSize {
		do(t, l, func() {
			if err := rejoin(l, s, sec, conn, new(echo)); err != nil {
				t.Errorf("Adopt %d: %v", i, err)
			}
		})
		if t.Failed() {
			return
		}
		do(t, l, func() { conn, err = s.Release() })
		if err != nil {
			t.Fatalf("Release %d: %v", i, err)
		}
		if _, err := io.WriteString(carried(sec, conn), "x"); err != nil {
			t.Fatal(err)
		}
		if n, err := client.Read(make([]byte, 1)); n != 1 {
			t.Fatalf("read %d: %v", i, err)
		}
	}
	do(t, l, func() {
		if n := len(l.reserve.files); n != reserveSize {
			t.Errorf("%d are in reserve", n)
		}
		kept := l.reserve
		l.reserve = fdReserve{}
		if err := rejoin(l, s, sec, conn, new(echo)); err == nil {
			t.Error("a descriptor was left")
		}
		l.reserve = kept
		if err := rejoin(l, s, sec, conn, new(echo)); err != nil {
			t.Error(err)
		}
		kept, l.reserve = l.reserve, fdReserve{}
		if _, err := s.Release(); err == nil || s.Open() {
			t.Errorf("released: %v, open %v", err, s.Open())
		}
		for _, fd := range kept.files {
			unix.Close(fd)
		}
	})
	if n, err := client.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("what could not be released: %d, %v", n, err)
	}
	back()
	do(t, l, func() {
		l.reserve.fill()
		if n := len(l.reserve.files); n != reserveSize {
			t.Errorf("%d are in reserve afterwards", n)
		}
	})
}

func testPending(t *testing.T, adopted adopter) {
	l, _ := startLoop(t)
	var first, second *Socket
	written := false // owned by the loop
	told := make(chan [2]bool, 10)
	tell := handlerFunc(func(s *Socket, e Events) {
		if written && e&Readable != 0 {
			told <- [2]bool{first.Pending(), second.Pending()}
		}
	})
	one, first := adopted(t, l, tell)
	other, second := adopted(t, l, tell)
	do(t, l, func() {
		written = true
		for _, c := range []struct {
			client peer
			s      *Socket
		}{{one, first}, {other, second}} {
			if _, err := io.WriteString(c.client, "x"); err != nil {
				t.Error(err)
			}
			for end := time.Now().Add(20 * time.Second); rawPeek(c.s.fd) == unix.EAGAIN && time.Now().Before(end); {
			}
		}
		if first.Pending() || second.Pending() {
			t.Error("it is known before the system was asked")
		}
	})
	for i, want := range [][2]bool{{false, true}, {false, false}} {
		if got := receive(t, told, "an event"); got != want {
			t.Errorf("event %d: %v, want %v", i, got, want)
		}
	}
}
