package rebalanceplan

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestEven(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name       string
		loads      []Load
		want       Plan
		worthwhile bool
	}{
		{"no comets", nil, Plan{}, false},
		{"no clients", []Load{{Weight: 1}, {Weight: 1}}, Plan{0, 0}, false},
		{"two more", []Load{{1, 153, 0, false}, {1, 157, 0, false}, {Weight: 1}, {Weight: 1}}, Plan{-75, -79, 77, 77}, true},
		{"by weight", []Load{{1, 100, 0, false}, {3, 100, 0, false}}, Plan{-50, 50}, true},
		{"the odd one stays", []Load{{1, 0, 0, false}, {1, 1, 0, false}}, Plan{0, 0}, false},
		{"a tenth off", []Load{{1, 110, 0, false}, {1, 90, 0, false}}, Plan{-10, 10}, false},
		{"more than a tenth off", []Load{{1, 111, 0, false}, {1, 89, 0, false}}, Plan{-11, 11}, true},
		{"fixed clients", []Load{{1, 150, 150, false}, {1, 150, 0, false}, {Weight: 1}, {Weight: 1}}, Plan{0, -100, 50, 50}, true},
		{"more fixed than there are", []Load{{1, 10, 20, false}, {Weight: 1}}, Plan{0, 0}, false},
		{"a closed comet gives", []Load{{1, 10, 0, true}, {Weight: 1}}, Plan{-5, 5}, true},
		{"a closed comet does not take", []Load{{1, 2, 0, true}, {1, 20, 0, false}, {Weight: 1}}, Plan{0, -10, 10}, true},
	} {
		if got := Even(c.loads); !slices.Equal(got, c.want) || got.Worthwhile(c.loads) != c.worthwhile {
			t.Errorf("%s: %v, worthwhile: %v", c.name, got, got.Worthwhile(c.loads))
		}
	}
}

// Any plan keeps all clients and its bounds, leaves no pair of comets that a move would bring nearer by more than the
// rounding, and is final: a second one moves nobody. (A closed comet that has given has a new bound.)
func TestEvenAtRandom(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		loads := make([]Load, 1+random.IntN(6))
		for i := range loads {
			n := random.IntN(200) * random.IntN(2)
			loads[i] = Load{Weight: 1 + random.IntN(4), Clients: n, Fixed: random.IntN(n+1) * random.IntN(2), Closed: random.IntN(5) == 0}
		}
		plan, after, sum := Even(loads), slices.Clone(loads), 0
		for i, change := range plan {
			sum += change
			after[i].Clients += change
			if after[i].Clients < loads[i].Fixed || (loads[i].Closed && change > 0) {
				t.Fatalf("%v: %v breaks a bound", loads, plan)
			}
		}
		for _, from := range after {
			for _, to := range after {
				if from.Clients > from.Fixed && !to.Closed && (from.Clients-1)*to.Weight > (to.Clients+1)*from.Weight {
					t.Fatalf("%v: %v leaves %v fuller than %v", loads, plan, from, to)
				}
			}
		}
		if again := Even(after); sum != 0 || (again.Moves() != 0 && !slices.ContainsFunc(loads, func(l Load) bool { return l.Closed })) {
			t.Fatalf("%v: %v, and then %v", loads, plan, again)
		}
	}
}
