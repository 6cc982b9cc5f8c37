package fleet

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The check that the other tests rely on finds what is broken on purpose.
func TestConsistencyCheck(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up), at("old", "c", 3, cluster.Up))
		g.setView(at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		f, a, other := b.fleet, b.comet("a:80"), b.comet("b:80")
		gone := f.tombstones[0]
		for _, c := range []struct {
			want   string
			damage func() (repair func())
		}{
			{"nobody was told", func() func() {
				f.dirty = true
				return func() { f.dirty = false }
			}},
			{"known as nobody", func() func() {
				f.comets["nobody"] = a
				return func() { delete(f.comets, "nobody") }
			}},
			{"gone, and there", func() func() {
				a.successor.Store(other)
				return func() { a.successor.Store(nil) }
			}},
			{"has the address of b", func() func() {
				other.Gossips, other.Addr = false, a.Addr
				return func() { other.Gossips, other.Addr = true, "b:80" }
			}},
			{"seems to be another than it is", func() func() {
				a.state.Store(uint32(lifecycle.Down))
				return func() { a.state.Store(uint32(lifecycle.Healthy)) }
			}},
			{"to be left for the reasons", func() func() {
				a.drains = []lifecycle.Cause{lifecycle.CauseGoodbye}
				return func() { a.drains = nil }
			}},
			{"left twice for goodbye", func() func() {
				a.drains = []lifecycle.Cause{lifecycle.CauseGoodbye, lifecycle.CauseGoodbye}
				return func() { a.drains = nil }
			}},
			{"drained by the admin: true", func() func() {
				f.orders.give("a", "", MoveClients)
				return func() { f.orders.give("a", "", NoDrain) }
			}},
			{"off the list since", func() func() {
				a.unlisted.since = time.Now()
				return func() { a.unlisted = unlisted{} }
			}},
			{"for certain, and is not down", func() func() {
				a.provenDead = true
				return func() { a.provenDead = false }
			}},
			{"lacks its resources", func() func() {
				was := a.Resources
				a.Resources = nil
				return func() { a.Resources = was }
			}},
			{"tombstone, and is not gone", func() func() {
				f.tombstones = append(f.tombstones, a)
				return func() { f.tombstones = f.tombstones[:1] }
			}},
			{"lead to nobody", func() func() {
				gone.successor.Store(gone)
				return func() { gone.successor.Store(nil) }
			}},
			{"not in the snapshot", func() func() {
				was := f.snap.Load()
				f.snap.Store(&Snapshot{Ready: true, Comets: was.Comets[1:], byTag: was.byTag, byNameTag: was.byNameTag})
				return func() { f.snap.Store(was) }
			}},
			{"in the snapshot, and not there", func() func() {
				delete(f.comets, a.key())
				return func() { f.comets[a.key()] = a }
			}},
			{"not found by its tag", func() func() {
				f.Snapshot().byTag[a.Tag] = gone
				return func() { f.Snapshot().byTag[a.Tag] = a }
			}},
			{"not found by its name", func() func() {
				delete(f.Snapshot().byNameTag, a.NameTag)
				return func() { f.Snapshot().byNameTag[a.NameTag] = a }
			}},
			{"not found by its address", func() func() {
				delete(f.Snapshot().byNameTag, a.urlTag)
				return func() { f.Snapshot().byNameTag[a.urlTag] = a }
			}},
			{"not known for lost", func() func() {
				delete(f.Snapshot().byTag, gone.Tag)
				return func() { f.Snapshot().byTag[gone.Tag] = gone }
			}},
			{"the snapshot says true", func() func() {
				f.ready = false
				return func() { f.ready = true }
			}},
			{"which are too many", func() func() {
				was := f.tombstones
				for range maxTombstones {
					f.tombstones = append(f.tombstones, gone)
				}
				return func() { f.tombstones = was }
			}},
		} {
			change := func(do func()) {
				f.mu.Lock()
				defer f.mu.Unlock()
				do()
			}
			var repair func()
			change(func() { repair = c.damage() })
			if err := f.ConsistencyCheck(); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: found %v", c.want, err)
			}
			change(repair)
			b.mustBeConsistent()
		}
	})
}

// Whatever happens to the comets, in whatever order: what the fleet knows never contradicts itself.
func TestConsistentWhateverHappens(t *testing.T) {
	for seed := range uint64(20) {
		testenv.Run(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 1))
			hosts := []string{"a", "b", "c", "d"}
			g := newGossip()
			b := newBench(t, g, "http://a", "http://b")
			b.run()
			close(g.synced)
			var nodes []cluster.Node
			for step := range 150 {
				var one *Comet
				if all := b.fleet.Snapshot().Comets; len(all) > 0 {
					one = all[rng.IntN(len(all))]
				}
				host := hosts[rng.IntN(len(hosts))]
				switch what := rng.IntN(12); {
				case what < 2: // somebody comes, perhaps in the place of another
					nodes = append(nodes, at("comet-"+hosts[rng.IntN(len(hosts))], host, step, cluster.Up))
					g.setView(slices.Clone(nodes)...)
				case what < 5 && len(nodes) > 0:
					nodes[rng.IntN(len(nodes))].State = []cluster.State{cluster.Up, cluster.Leaving, cluster.Failed, cluster.Left}[rng.IntN(4)]
					g.setView(slices.Clone(nodes)...)
				case what == 5 && len(nodes) > 3: // the gossip forgets the oldest
					nodes = nodes[1:]
					g.setView(slices.Clone(nodes)...)
				case what == 6:
					b.setList("http://" + host)
				case what == 7:
					b.fails(host+":80", []error{nil, errRefused, errSilent, errLeaving}[rng.IntN(4)])
				case one == nil:
				case what == 8:
					_ = b.fleet.Drain(one.Name, MoveClients) // it may have gone
				case what == 9:
					_ = b.fleet.Undrain(one.Name) // it may drain still
				case what == 10:
					b.fleet.ReportRefused(one)
				case what == 11:
					b.fleet.ReportDenied(one, rng.IntN(2) == 0)
				}
				b.after(time.Duration(rng.IntN(3000)) * time.Millisecond)
				if t.Failed() {
					t.Fatalf("seed %d, step %d", seed, step)
				}
			}
		})
	}
}
