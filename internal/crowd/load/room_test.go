package load

import (
	"testing"

	"github.com/halleycomet/halley/internal/crowd"
)

func TestRoom(t *testing.T) {
	r := newRoom("x", 0, 2)
	r.members.Store(2)
	ask := func(seq int64, want bool) {
		t.Helper()
		if all, _ := r.isDelivered(seq); all != want {
			t.Errorf("%d settled: %v", seq, all)
		}
	}
	a, b := r.beginMessage(1), r.beginMessage(2)
	r.countDelivery(a)
	ask(a, false)
	r.countDelivery(a)
	ask(a, true)
	ask(b, false)
	select {
	case <-r.arrived:
	default:
		t.Error("nobody is told")
	}
	r.countDelivery(a) // of no use to the next in its slot
	c := r.beginMessage(3)
	r.countDelivery(a)
	r.countDelivery(c)
	ask(c, false)
	if _, sent := r.isDelivered(c); sent != 3 {
		t.Errorf("sent at %v", sent)
	}
	r.countRefusal(c)
	ask(c, true)
	r.countRefusal(b)
	var s crowd.Seen
	if n := r.countMissing(&s); n != 1 {
		t.Errorf("%d missing, want the one that was not refused", n)
	}
	s.Add(b) // delivered although it was refused
	if n := r.countMissing(&s); n != 1 {
		t.Errorf("%d missing", n)
	}
}

// Deliveries to a member that has left are not waited for. All other counts stay right.
func TestALeavingMember(t *testing.T) {
	r := newRoom("x", 0, 4)
	r.members.Store(2)
	var s crowd.Seen
	got, without := r.beginMessage(1), r.beginMessage(2)
	s.Add(got)
	r.countDelivery(got)
	r.removeMember(&s)
	after := r.beginMessage(3)
	for seq, want := range map[int64]bool{got: false, without: false, after: false} {
		if all, _ := r.isDelivered(seq); all != want {
			t.Errorf("%d settled: %v", seq, all)
		}
	}
	for _, seq := range []int64{got, without, after} { // come to the one that is left
		r.countDelivery(seq)
		if all, _ := r.isDelivered(seq); !all {
			t.Errorf("%d is waited for", seq)
		}
	}
}
