package oort

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/cluster"
)

const look = defaultStepBackAfter / standingChecks

func TestDecide(t *testing.T) {
	t.Parallel()
	const serving, yielding, cutOff, returning = cluster.Serving, cluster.Yielding, cluster.CutOff, cluster.Returning
	began := time.Unix(1000, 0)
	self := cluster.Node{Name: "m", Links: 1, Started: began}
	type change = func(*cluster.Node)
	equal := func(n *cluster.Node) { n.Links = 1 }
	older := func(n *cluster.Node) { n.Links, n.Started = 1, began.Add(-time.Second) }
	is := func(s cluster.Standing) change { return func(n *cluster.Node) { n.Standing = s } }
	for _, c := range []struct {
		name  string
		from  cluster.Standing
		other change // to a serving comet "z" with more links
		lasts time.Duration
		want  cluster.Standing
	}{
		{"not yet", serving, nil, 10*time.Second - look, yielding},
		{"more links", serving, nil, 10 * time.Second, cutOff},
		{"fewer links", serving, func(n *cluster.Node) { older(n); n.Links = 0 }, time.Hour, serving},
		{"older", serving, older, 10 * time.Second, cutOff},
		{"a newcomer", serving, func(n *cluster.Node) { n.Links, n.Name, n.Started = 1, "a", began.Add(time.Second) }, time.Hour, serving},
		{"a newcomer that can be dialled", serving, func(n *cluster.Node) { n.Links, n.Inbound, n.Started = 1, 1, began.Add(time.Second) }, 10 * time.Second, cutOff},
		{"dialled, but with fewer links", serving, func(n *cluster.Node) { n.Links, n.Inbound = 0, 5 }, time.Hour, serving},
		{"a lower name", serving, func(n *cluster.Node) { n.Links, n.Name = 1, "a" }, 10 * time.Second, cutOff},
		{"a higher name", serving, equal, time.Hour, serving},
		{"frozen", serving, func(n *cluster.Node) { n.State = cluster.Failed }, time.Hour, serving},
		{"shutting down", serving, func(n *cluster.Node) { n.State = cluster.Leaving }, time.Hour, serving},
		{"no standing yet", serving, is(0), time.Hour, serving},
		{"a standing of a later release", serving, is(99), time.Hour, serving},
		{"about to step back", serving, is(yielding), time.Hour, serving},
		{"stepped back", serving, is(cutOff), time.Hour, serving},
		{"not serving yet", serving, is(returning), time.Hour, yielding},
		{"an equal that returns", serving, func(n *cluster.Node) { older(n); n.Standing = returning }, time.Hour, serving},
		{"stays out", cutOff, nil, time.Hour, cutOff},
		{"stays out for an equal that serves", cutOff, equal, time.Hour, cutOff},
		{"stays out for one that returns", cutOff, is(returning), time.Hour, cutOff},
		{"waits before it returns", cutOff, is(cutOff), 2*time.Second - look, returning},
		{"returns", cutOff, is(cutOff), 2 * time.Second, serving},
		{"does not return after all", returning, nil, 0, cutOff},
	} {
		other := cluster.Node{Name: "z", State: cluster.Up, Standing: serving, Links: 2, Started: began}
		if c.other != nil {
			c.other(&other)
		}
		v := verdict{standing: c.from}
		for range 1 + c.lasts/look {
			v = decideStanding(v, self, []cluster.Node{other}, look, defaultStepBackAfter)
		}
		if v.standing != c.want {
			t.Errorf("%s: standing %d, want %d", c.name, v.standing, c.want)
		}
	}
}

func TestGapsOfARollingRestartDoNotAddUp(t *testing.T) {
	t.Parallel()
	var v verdict
	for i := range 100 {
		restarted := cluster.Node{Name: "a", Tag: fmt.Sprint(i / 10), State: cluster.Up, Standing: cluster.Serving, Links: 2}
		v = decideStanding(v, cluster.Node{Name: "m"}, []cluster.Node{restarted}, look, defaultStepBackAfter)
		if v.standing != cluster.Yielding {
			t.Fatalf("standing %d at look %d", v.standing, i)
		}
	}
}

// model is a cloud in which the comets decide in a random order, on gossip that may be a look old.
type model struct {
	random   *rand.Rand
	nodes    []cluster.Node
	verdicts []verdict
	linked   [][]bool
}

func newModel(seed uint64) *model {
	m := &model{random: rand.New(rand.NewPCG(seed, 0))}
	size := 1 + m.random.IntN(8)
	for i := range size {
		m.nodes = append(m.nodes, cluster.Node{Name: fmt.Sprint(i), State: cluster.Up, Started: time.Unix(m.random.Int64N(3), 0)})
		m.linked = append(m.linked, make([]bool, size))
	}
	m.verdicts = make([]verdict, size)
	return m
}

// rewire links each pair with the given chance.
func (m *model) rewire(chance float64) {
	for i := range m.nodes {
		for j := range i {
			m.linked[i][j] = m.random.Float64() < chance
			m.linked[j][i] = m.linked[i][j]
		}
	}
}

func (m *model) serving() (comets []int) {
	for i, v := range m.verdicts {
		if !isOutOfService(v.standing) {
			comets = append(comets, i)
		}
	}
	return comets
}

// run lets d pass. It returns how often the most restless comet has stepped back or returned.
func (m *model) run(d time.Duration) (changes int, err error) {
	each := make([]int, len(m.nodes))
	for range d / look {
		stale := slices.Clone(m.nodes)
		for _, i := range m.random.Perm(len(m.nodes)) {
			self := &m.nodes[i]
			self.Links = 0
			var unlinked []cluster.Node
			for j, linked := range m.linked[i] {
				if linked {
					self.Links++
				} else if j != i {
					unlinked = append(unlinked, [][]cluster.Node{stale, m.nodes}[m.random.IntN(2)][j])
				}
			}
			m.verdicts[i] = decideStanding(m.verdicts[i], *self, unlinked, look, defaultStepBackAfter)
			if isOutOfService(m.verdicts[i].standing) != isOutOfService(self.Standing) {
				each[i]++
			}
			self.Standing = m.verdicts[i].standing
			if len(m.serving()) == 0 {
				return 0, fmt.Errorf("comet %d was the last, and has stepped back", i)
			}
		}
	}
	return slices.Max(each), nil
}

// settle checks that the comets come to rest, each after at most so many changes, and that those that
// serve are then all linked, and could not be more.
func (m *model) settle(most int) error {
	changes, err := m.run(4 * defaultStepBackAfter)
	if err != nil || changes > most {
		return fmt.Errorf("a comet changes %d times: %v", changes, err)
	}
	if changes, err = m.run(2 * defaultStepBackAfter); err != nil || changes > 0 {
		return fmt.Errorf("no rest, %d more changes: %v", changes, err)
	}
	serving := m.serving()
	for i := range m.nodes {
		reachesAll := !slices.ContainsFunc(serving, func(j int) bool { return j != i && !m.linked[i][j] })
		if reachesAll != slices.Contains(serving, i) {
			return fmt.Errorf("%v serve; comet %d reaches them all: %t", serving, i, reachesAll)
		}
	}
	return nil
}

func TestServingCometsEndUpLinked(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		m := newModel(seed)
		for _, phase := range []struct {
			name    string
			chance  float64
			changes int
		}{
			{"links fail", m.random.Float64(), 1},
			// A comet may return before it hears of a rival, and then steps back again.
			{"other links fail", m.random.Float64(), 2},
			{"all are mended", 1, 1},
		} {
			m.rewire(phase.chance)
			if err := m.settle(phase.changes); err != nil {
				t.Fatalf("seed %d, %s: %v\n%v", seed, phase.name, err, m.linked)
			}
		}
	}
}
