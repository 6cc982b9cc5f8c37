package discovery

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

// numbered returns n comets whose addresses are the numbers that begin with first.
func numbered(first, n int) (list []Comet) {
	for i := range n {
		list = append(list, Comet{Endpoint: Endpoint{Addr: strconv.Itoa(first + i)}})
	}
	return list
}

// mergeSample merges eight of the comets twice, as a cache repeats an answer.
func mergeSample(a *answers, random *rand.Rand, all []Comet) {
	all = slices.Clone(all)
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	a.mergeAnswer(all[:8])
	a.mergeAnswer(all[:8])
}

func TestSamplesRemoveOnlyCometsThatHaveLeft(t *testing.T) {
	t.Parallel()
	for _, size := range []int{9, 12, 30} {
		var a answers
		random := rand.New(rand.NewPCG(1, 2))
		for i := range sampleHold {
			mergeSample(&a, random, numbered(0, size))
			if hasLearnt := i > size; hasLearnt && len(a.list) != size {
				t.Fatalf("after %d samples: got %d comets, want %d", i, len(a.list), size)
			}
		}
		for range sampleHold / 2 {
			mergeSample(&a, random, numbered(1, size))
		}
		if len(a.list) != size || slices.Contains(a.list, numbered(0, 1)[0]) {
			t.Errorf("after one of %d comets was replaced: got %v, want the present ones", size, a.list)
		}
		a.mergeAnswer(numbered(1, 7))
		a.mergeAnswer(numbered(1, 7))
		if len(a.list) != 7 {
			t.Errorf("after two short answers: got %d comets, want 7", len(a.list))
		}
	}
}

func TestRollingUpdateIsNotTakenForSamples(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		size   int
		firsts []int // the first comet of each answer
	}{
		"one name server":             {10, []int{0, 0, 1, 1, 2, 3, 3}},
		"caches of different ages":    {10, []int{0, 1, 0, 2, 1, 2, 1, 3, 3}},
		"few comets that come and go": {7, []int{0, 2, 1, 3, 3}},
	} {
		var a answers
		for _, first := range c.firsts {
			a.mergeAnswer(numbered(first, c.size))
		}
		if want := numbered(3, c.size); !slices.Equal(a.list, want) {
			t.Errorf("%s: got %v, want %v", name, a.list, want)
		}
	}
}

func TestEndlessSamplesAreBounded(t *testing.T) {
	t.Parallel()
	var a answers
	for _, first := range []int{0, 2, 1} {
		a.mergeAnswer(numbered(first, 500))
	}
	for i := range 30 {
		a.mergeAnswer(numbered(500*i, 500))
		if !a.history.areSamples || len(a.list) > maxListed || len(a.history.lastSeen) > maxListed {
			t.Fatalf("got %d comets and %d addresses (samples: %v), want at most %d of samples", len(a.list), len(a.history.lastSeen), a.history.areSamples, maxListed)
		}
	}
}

func TestAddressFromBeforeTheLengthChangedIsNoSignOfSamples(t *testing.T) {
	t.Parallel()
	var a answers
	want := numbered(1, 10)
	for _, got := range [][]Comet{numbered(1, 9), numbered(2, 10), want, want} {
		a.mergeAnswer(got)
	}
	if !slices.Equal(a.list, want) {
		t.Errorf("got %v, want %v", a.list, want)
	}
}
