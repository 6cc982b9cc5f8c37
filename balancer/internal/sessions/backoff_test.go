package sessions

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/tarpit"
)

func TestBackoff(t *testing.T) {
	s, now := NewBackoff(), time.Unix(1000, 0)
	one, other := clientIP(1), clientIP(2)
	for n := 3; s.lossSlot(other) == s.lossSlot(one); n++ {
		other = clientIP(n) // avoids a hash collision
	}
	id := 0
	begin := func(ip netip.Addr) string {
		id++
		now = now.Add(time.Millisecond)
		s.NoteSession(ip, fmt.Sprint(id), now)
		return fmt.Sprint(id)
	}
	lose := func(ip netip.Addr, session string, want time.Duration) {
		t.Helper()
		now = now.Add(time.Millisecond)
		if got := s.NoteLoss(ip, session, now); got != want {
			t.Errorf("%s waits %v, want %v", ip, got, want)
		}
		now = now.Add(want)
	}
	lose(one, begin(one), 0)
	for want := tarpit.First; want < tarpit.Longest; want *= 2 {
		lose(one, begin(one), want)
	}
	for range 100 {
		lose(one, begin(one), tarpit.Longest)
	}
	lose(other, begin(other), 0)
	lose(one, "of long ago", 0)

	// A comet ends, and all who are behind that address lose their young sessions with it.
	looping := begin(one)
	remembered, _ := s.sessionSlot(looping)
	var all []string
	for range 1000 {
		for next, _ := s.sessionSlot(fmt.Sprint(id + 1)); next == remembered; next, _ = s.sessionSlot(fmt.Sprint(id + 1)) {
			id++ // avoids a hash collision
		}
		all = append(all, begin(one))
	}
	for _, session := range all {
		lose(one, session, 0)
		lose(one, session, 0) // told twice
	}
	lose(one, looping, tarpit.Longest)

	old := begin(one)
	now = now.Add(shortLife)
	lose(one, old, 0)
	lose(one, begin(one), 0)
	now = now.Add(2 * returnTime) // too late to count as the same client
	lose(one, begin(one), 0)
}

// While a client's answer is delayed, other handshakes from its address do not inherit its count.
func TestBackoffSparesOtherClients(t *testing.T) {
	s, now, ip := NewBackoff(), time.Unix(1000, 0), clientIP(1)
	for range 5 {
		s.NoteSession(ip, "x", now)
		now = now.Add(s.NoteLoss(ip, "x", now))
	}
	s.NoteSession(ip, "x", now)
	delay := s.NoteLoss(ip, "x", now)
	s.NoteSession(ip, "another", now.Add(delay/2))
	if d := s.NoteLoss(ip, "another", now.Add(delay/2)); d != 0 {
		t.Errorf("another waits %v", d)
	}
	s.NoteSession(ip, "x", now.Add(delay))
	if d := s.NoteLoss(ip, "x", now.Add(delay)); d != 2*delay {
		t.Errorf("it waits %v, after %v", d, delay)
	}
}

// Only a session whose client has lost one before leaves the fast path.
func TestBackoffMayDelay(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s, ip := NewBackoff(), clientIP(0)
		want := func(session string, slowed bool) {
			t.Helper()
			if got := s.MayDelay(session); got != slowed {
				t.Errorf("%s is slowed: %v", session, got)
			}
		}
		slot := func(session string) *youngSession { p, _ := s.sessionSlot(session); return p }
		for slot("second") == slot("another's") { // avoids a hash collision
			s = NewBackoff()
		}
		s.NoteSession(ip, "first", time.Now())
		want("first", false)
		s.NoteLoss(ip, "first", time.Now())
		s.NoteSession(ip, "second", time.Now())
		s.NoteSession(ip, "another's", time.Now())
		want("second", true)
		want("another's", false)
		want("of long ago", false)
		time.Sleep(shortLife + time.Millisecond)
		want("second", false)
	})
}

func clientIP(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}) }
