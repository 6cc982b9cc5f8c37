package natslog

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/store/pack"
)

func (l *fakeLog) setPacked(packed bool) {
	l.Helper()
	l.now = l.now.Add(time.Minute)
	if err := SetPacked(l.info, packed, l.now); err != nil {
		l.Fatal(err)
	}
}

func TestPositionsStayValidWhileALogIsPackedAndUnpacked(t *testing.T) {
	l, random := newFakeLog(t), rand.New(rand.NewPCG(1, 2))
	sequences, highest := map[uint64]uint64{}, uint64(0) // where to continue after each position
	for range 400 {
		switch random.IntN(8) {
		case 0:
			l.restart()
		case 1:
			l.setPacked(random.IntN(2) == 0)
		default:
			last, entries := l.add(), 1
			if l.jumps().TakesPacks() {
				entries = []int{1, 2, pack.Stride}[random.IntN(3)]
			}
			sequence := l.info.State.LastSeq
			first := l.jumps().PositionAt(pack.PlaceOf(sequence, entries-1))
			if first <= highest {
				t.Fatalf("the position %d follows %d", first, highest)
			}
			sequences[first], sequences[last], highest = sequence-1, sequence, last
		}
	}
	for position, want := range sequences {
		l.mustContinue("a message's position", position)
		if got, _ := l.jumps().SequenceOf(position); got != want {
			t.Errorf("the position %d leads to %d, want %d", position, got, want)
		}
	}
}

func TestOldestPacksKeepTheirStrideWhenJumpsAreDropped(t *testing.T) {
	l := newFakeLog(t)
	l.add()
	l.setPacked(true)
	all, packs := l.jumps(), l.info.State.LastSeq+1
	for range 2 * maxJumps {
		l.info.State.LastSeq++
		l.now = l.now.Add(time.Minute)
		all, _ = all.with(SequenceSpan(l.info), 0, l.now)
	}
	for sequence := packs; sequence <= l.info.State.LastSeq; sequence++ {
		if stride := all.PositionOf(sequence) - all.PositionAfter(sequence-1); stride != pack.Stride || len(all) > maxJumps {
			t.Fatalf("with %d jumps, the pack %d has %d positions", len(all), sequence-packs, stride)
		}
	}
}

// A closed log has another value as its layout, so only the form of its jumps says that it has packs.
func TestPackedJumpsAreNotStoredAsAList(t *testing.T) {
	l := newFakeLog(t)
	l.setPacked(true)
	if metadata := l.info.Config.Metadata; metadata[LayoutKey] != "3" || json.Unmarshal([]byte(metadata[JumpsKey]), new([]Jump)) == nil {
		t.Errorf("got %q", metadata)
	}
}
