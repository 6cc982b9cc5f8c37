package eventloop

import (
	"net"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Deadlines expire in the order in which they were set, unless they were cleared or their socket closed.
func TestLoopTimeouts(t *testing.T) { everyKind(t, testTimeouts) }

// Setting a deadline on a closed socket has no effect.
func TestLoopTimeoutOfAClosedSocket(t *testing.T) { everyKind(t, testTimeoutOfAClosedSocket) }

// Deadlines of different durations wake the loop and expire in order, once each.
func TestLoopTimeoutsOfSeveralDurations(t *testing.T) { everyKind(t, testTimeoutsOfSeveralDurations) }

// An expired deadline does not wake the loop again.
func TestLoopRestsAfterTheLastDeadline(t *testing.T) { everyKind(t, testRestsAfterTheLastDeadline) }

// After a pause, the loop reports I/O events before deadlines, even for more sockets than fit into one batch.
func TestLoopTellsWhatHappenedBeforeDeadlines(t *testing.T) {
	everyKind(t, testTellsWhatHappenedBeforeDeadlines)
}

func testTimeouts(t *testing.T, adopted adopter) {
	l, _ := startLoop(t)
	expired := make(chan *Socket, 10)
	h := handlerFunc(func(s *Socket, e Events) {
		if e&Expired != 0 {
			expired <- s
		}
	})
	var all []*Socket
	for range 5 {
		_, s := adopted(t, l, h)
		all = append(all, s)
	}
	do(t, l, func() {
		short, long := l.Timeouts(20*time.Millisecond), l.Timeouts(time.Hour)
		for _, s := range all {
			short.Set(s)
		}
		short.Set(all[0]) // again: the last
		long.Set(all[1])
		all[2].ClearTimeout()
		all[3].Close()
	})
	if s := receive(t, expired, "the first"); s != all[4] {
		t.Fatal("the first to expire is another")
	}
	if s := receive(t, expired, "the second"); s != all[0] {
		t.Fatal("the second to expire is another")
	}
	do(t, l, func() { l.Timeouts(time.Millisecond).Set(all[2]) }) // an earlier alarm than that set
	if s := receive(t, expired, "the third"); s != all[2] || len(expired) > 0 {
		t.Fatal("the third to expire is another")
	}
}

func testTimeoutOfAClosedSocket(t *testing.T, adopted adopter) {
	l, _ := startLoop(t)
	expired := make(chan *Socket, 2)
	h := handlerFunc(func(s *Socket, e Events) {
		if e&Expired != 0 {
			expired <- s
		}
	})
	_, closed := adopted(t, l, h)
	_, open := adopted(t, l, h)
	do(t, l, func() {
		closed.Close()
		l.Timeouts(time.Millisecond).Set(closed)
		l.Timeouts(time.Millisecond).Set(open)
	})
	if s := receive(t, expired, "the deadline of the open socket"); s != open {
		t.Error("the handler of a closed socket is called")
	}
}

func testTimeoutsOfSeveralDurations(t *testing.T, adopted adopter) {
	l, _ := startLoop(t)
	expired := make(chan *Socket, 10)
	after := []time.Duration{10 * time.Millisecond, 90 * time.Millisecond, 50 * time.Millisecond}
	at := make(map[*Socket]time.Time) // the loop's: when each has expired
	h := handlerFunc(func(s *Socket, e Events) {
		if e&Expired != 0 {
			at[s] = time.Now()
			expired <- s
		}
	})
	var all []*Socket
	for range 5 {
		_, s := adopted(t, l, h)
		all = append(all, s)
	}
	var began time.Time
	do(t, l, func() {
		began = l.Now() // deadlines count from when the loop woke, which may be before this call was posted
		for i, d := range after {
			l.Timeouts(d).Set(all[i])
		}
	})
	for range after { // on a busy machine in any order
		receive(t, expired, "a deadline")
	}
	do(t, l, func() {
		for i, d := range after {
			if took := at[all[i]].Sub(began); took < d {
				t.Errorf("a deadline of %v was over after %v", d, took)
			}
		}
	})
	short := 10 * time.Millisecond
	do(t, l, func() { l.Timeouts(short).Set(all[0]); l.Timeouts(short).Set(all[1]) })
	receive(t, expired, "the first")
	receive(t, expired, "the second")
	do(t, l, func() {
		l.Timeouts(short).Set(all[2])
		all[0].Close()
		l.Timeouts(short).Set(all[3])
	})
	for _, want := range []*Socket{all[2], all[3]} {
		if s := receive(t, expired, "one behind those that have expired"); s != want {
			t.Fatal("another has expired")
		}
	}
	if len(expired) > 0 {
		t.Error("one has expired twice")
	}
}

func testRestsAfterTheLastDeadline(t *testing.T, adopted adopter) {
	l, _ := startLoop(t)
	expired := make(chan struct{}, 1)
	_, s := adopted(t, l, handlerFunc(func(_ *Socket, e Events) {
		if e&Expired != 0 {
			expired <- struct{}{}
		}
	}))
	do(t, l, func() { l.Timeouts(time.Millisecond).Set(s) })
	receive(t, expired, "the deadline")
	raw, err := l.file.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(20 * time.Second); ; {
		do(t, l, func() { err = raw.Read(func(uintptr) bool { return true }) }) // fails while a deadline is over
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("the loop does not rest: %v", err)
		}
	}
}

func testTellsWhatHappenedBeforeDeadlines(t *testing.T, adopted adopter) {
	testenv.NeedFiles(t)
	l, _ := startLoop(t)
	const sockets = 2*maxEvents + 10
	late := 0 // in the loop
	told := make(chan struct{}, 2*sockets)
	h := handlerFunc(func(s *Socket, e Events) {
		if e&Ended != 0 {
			return
		}
		if e&Expired != 0 {
			late++
		}
		s.ClearTimeout()
		told <- struct{}{}
	})
	var all []*Socket
	var clients []net.Conn
	for range sockets {
		client, s := adopted(t, l, h)
		all, clients = append(all, s), append(clients, client)
	}
	do(t, l, func() {}) // their Writable events have been delivered
	for len(told) > 0 {
		<-told
	}
	do(t, l, func() {
		const deadline = 10 * time.Millisecond
		for i, s := range all {
			l.Timeouts(deadline).Set(s)
			if _, err := clients[i].Write([]byte("x")); err != nil {
				t.Error(err)
			}
		}
		time.Sleep(2 * deadline)
	})
	for range sockets {
		receive(t, told, "what has come")
	}
	do(t, l, func() {
		if late > 0 {
			t.Errorf("of %d sockets %d were told that their time is over, and not what has come", sockets, late)
		}
	})
}
