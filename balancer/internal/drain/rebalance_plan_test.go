package drain

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestPlanEvenLoad(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name       string
		loads      []cometLoad
		want       rebalancePlan
		worthwhile bool
	}{
		{"no comets", nil, rebalancePlan{}, false},
		{"no clients", []cometLoad{{weight: 1}, {weight: 1}}, rebalancePlan{0, 0}, false},
		{"two more", []cometLoad{{1, 153, 0, false}, {1, 157, 0, false}, {weight: 1}, {weight: 1}}, rebalancePlan{-75, -79, 77, 77}, true},
		{"by weight", []cometLoad{{1, 100, 0, false}, {3, 100, 0, false}}, rebalancePlan{-50, 50}, true},
		{"the odd one stays", []cometLoad{{1, 0, 0, false}, {1, 1, 0, false}}, rebalancePlan{0, 0}, false},
		{"a tenth off", []cometLoad{{1, 110, 0, false}, {1, 90, 0, false}}, rebalancePlan{-10, 10}, false},
		{"more than a tenth off", []cometLoad{{1, 111, 0, false}, {1, 89, 0, false}}, rebalancePlan{-11, 11}, true},
		{"fixed clients", []cometLoad{{1, 150, 150, false}, {1, 150, 0, false}, {weight: 1}, {weight: 1}}, rebalancePlan{0, -100, 50, 50}, true},
		{"more fixed than there are", []cometLoad{{1, 10, 20, false}, {weight: 1}}, rebalancePlan{0, 0}, false},
		{"a closed comet gives", []cometLoad{{1, 10, 0, true}, {weight: 1}}, rebalancePlan{-5, 5}, true},
		{"a closed comet does not take", []cometLoad{{1, 2, 0, true}, {1, 20, 0, false}, {weight: 1}}, rebalancePlan{0, -10, 10}, true},
	} {
		if got := planEvenLoad(c.loads); !slices.Equal(got, c.want) || got.worthwhile(c.loads) != c.worthwhile {
			t.Errorf("%s: %v, worthwhile: %v", c.name, got, got.worthwhile(c.loads))
		}
	}
}

// Any plan keeps all clients and its bounds, leaves no pair of comets that a move would bring nearer by more than the
// rounding, and is final: a second one moves nobody. (A closed comet that has given has a new bound.)
func TestPlanEvenLoadAtRandom(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		loads := make([]cometLoad, 1+random.IntN(6))
		for i := range loads {
			n := random.IntN(200) * random.IntN(2)
			loads[i] = cometLoad{weight: 1 + random.IntN(4), clients: n, fixed: random.IntN(n+1) * random.IntN(2), closed: random.IntN(5) == 0}
		}
		plan, after, sum := planEvenLoad(loads), slices.Clone(loads), 0
		for i, change := range plan {
			sum += change
			after[i].clients += change
			if after[i].clients < loads[i].fixed || (loads[i].closed && change > 0) {
				t.Fatalf("%v: %v breaks a bound", loads, plan)
			}
		}
		for _, from := range after {
			for _, to := range after {
				if from.clients > from.fixed && !to.closed && (from.clients-1)*to.weight > (to.clients+1)*from.weight {
					t.Fatalf("%v: %v leaves %v fuller than %v", loads, plan, from, to)
				}
			}
		}
		if again := planEvenLoad(after); sum != 0 || (again.moves() != 0 && !slices.ContainsFunc(loads, func(l cometLoad) bool { return l.closed })) {
			t.Fatalf("%v: %v, and then %v", loads, plan, again)
		}
	}
}
