package eventloop

import (
	"bytes"
	"errors"
	"testing"
)

// greedy reads for as long as it may, and notes the most that it got in one round of the loop.
type greedy struct {
	cost      int // what it spends for each read
	got       []byte
	want      int
	all       chan struct{}
	round     uint32
	now, most int
}

func (g *greedy) Ready(s *Socket, _ Events) {
	for {
		p := s.Loop().Scratch()[:4<<10]
		n, err := s.Read(p)
		if err != nil {
			return
		}
		if s.loop.round != g.round {
			g.round, g.now = s.loop.round, 0
		}
		s.Spend(g.cost)
		g.now += n + g.cost
		g.most = max(g.most, g.now)
		g.got = append(g.got, p[:n]...)
		if len(g.got) == g.want {
			close(g.all)
		}
	}
}

// A handler that reads until ErrAgain gets one turn in each round, and in the end all bytes.
func TestSocketGetsOneTurnInARound(t *testing.T) {
	everyKind(t, func(t *testing.T, adopted adopter) {
		for _, cost := range []int{0, Turn / 2} {
			l, _ := startLoop(t)
			sent := bytes.Repeat([]byte("0123456789"), Turn)
			g := &greedy{cost: cost, want: len(sent), all: make(chan struct{})}
			client, _ := adopted(t, l, g)
			client.Write(sent)
			receive(t, g.all, "all bytes")
			do(t, l, func() {
				// A turn ends with a whole read, and TLS may hold a record from the turn before.
				if limit := Turn + cost + 4<<10 + maxRecord; g.most > limit || !bytes.Equal(g.got, sent) {
					t.Errorf("work of %d in one round, want at most %d; the same bytes: %v", g.most, limit, bytes.Equal(g.got, sent))
				}
			})
		}
	})
}

func TestPushedBackBytesComeFirst(t *testing.T) {
	everyKind(t, func(t *testing.T, adopted adopter) {
		l, _ := startLoop(t)
		h := newCollector()
		client, s := adopted(t, l, h)
		do(t, l, func() {
			client.Write([]byte("three"))
			s.PushBack([]byte("two "))
			s.PushBack([]byte("one "))
		})
		untilGot(t, l, h, []byte("one two three"))
		do(t, l, func() {
			s.PushBack([]byte("taken"))
			taken := s.TakeBack()
			if n, err := s.Read(l.Scratch()); string(taken) != "taken" || !errors.Is(err, ErrAgain) {
				t.Errorf("took back %q, and then read %d bytes, %v", taken, n, err)
			}
		})
	})
}

// Records that bring no data count against the turn, too. Package tls takes 16 of them in a row.
func TestTLSRecordsWithoutDataUseUpTheTurn(t *testing.T) {
	l, _ := startLoop(t)
	w, _, s := writing(t, l, handlerFunc(func(*Socket, Events) {}))
	const data = 130 // 56 KB of records, which the kernel takes at once
	var records []byte
	for range data {
		for range 15 {
			records = append(records, w.record(kindHandshake, []byte{24, 0, 0, 1, 0})...) // a key update
			w.update()
		}
		records = append(records, w.record(kindData, []byte("x"))...)
	}
	if _, err := w.conn.Write(records); err != nil {
		t.Fatal(err)
	}
	do(t, l, func() {
		if n, err := s.Read(l.Scratch()); err != nil || n == data {
			t.Errorf("one read got %d bytes of %d: %v", n, data, err)
		}
		if _, err := s.Read(l.Scratch()); !errors.Is(err, ErrYield) {
			t.Errorf("the next read: %v, want ErrYield", err)
		}
	})
}
