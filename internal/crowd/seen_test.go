package crowd

import (
	"math/rand/v2"
	"testing"
)

func TestSeenAgainstAMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var s Seen
	model, top := map[int64]bool{}, int64(-1)
	for i := range 20_000 {
		seq := max(0, int64(i)+rng.Int64N(400)-200)
		if rng.IntN(100) == 0 {
			continue
		}
		want := InOrder
		if model[seq] {
			want = Doubled
		} else if seq < top {
			want = Overtaken
		}
		model[seq] = true
		top = max(top, seq)
		if got := s.Add(seq); got != want {
			t.Fatalf("%d: %v, want %v", seq, got, want)
		}
	}
	if s.Count() != int64(len(model)) {
		t.Errorf("%d, want %d", s.Count(), len(model))
	}
	for seq := range int64(21_000) {
		if s.Has(seq) != model[seq] {
			t.Fatalf("Has(%d) is %v", seq, s.Has(seq))
		}
	}
	for _, limit := range []int64{0, 1, 10_000, 21_000} {
		missing := map[int64]bool{}
		s.Missing(limit, func(g Gap) {
			for seq := g.From; seq < g.To; seq++ {
				missing[seq] = true
			}
		})
		for seq := range int64(22_000) {
			if want := seq < limit && !model[seq]; missing[seq] != want {
				t.Fatalf("below %d: %d is missing: %v", limit, seq, missing[seq])
			}
		}
	}
}

// What came in order takes no room.
func TestSeenStaysSmall(t *testing.T) {
	var s Seen
	for i := range int64(100_000) {
		s.Add(i)
	}
	if len(s.gaps) > 0 || cap(s.gaps) > 0 {
		t.Errorf("%d gaps, capacity %d", len(s.gaps), cap(s.gaps))
	}
}
