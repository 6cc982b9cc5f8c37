package fleet

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const testClients = 10_000

// owners computes for every client, known by its address, who gets it.
func owners(cs []*Comet) []string {
	out := make([]string, testClients)
	for i := range out {
		if c := chooseByHash(cs, testKey(i)); c != nil {
			out[i] = c.Name
		}
	}
	return out
}

// When a comet goes, its clients move and no other; when it is back, all is as it was.
func TestRendezvousMovesOnlyTheLost(t *testing.T) {
	cs := gossiping(5)
	before := owners(cs)
	for _, s := range []lifecycle.State{lifecycle.Down, lifecycle.Draining, lifecycle.Unknown} {
		cs[3].setState(s)
		moved, lost := 0, 0
		for i, now := range owners(cs) {
			if before[i] == cs[3].Name {
				lost++
			}
			if now != before[i] {
				moved++
				if before[i] != cs[3].Name {
					t.Fatalf("%s: client %d moved from %s to %s", s, i, before[i], now)
				}
			}
		}
		if moved != lost || lost == 0 {
			t.Errorf("%s: %d moved, %d lost", s, moved, lost)
		}
	}
	cs[3].setState(lifecycle.Healthy)
	for i, now := range owners(cs) {
		if now != before[i] {
			t.Fatalf("client %d did not come back", i)
		}
	}
}

// A new comet wins its share from all the others, and nobody else moves.
func TestRendezvousNewComet(t *testing.T) {
	cs := gossiping(5)
	before := owners(cs[:4])
	won, from := 0, map[string]int{}
	for i, now := range owners(cs) {
		switch {
		case now == cs[4].Name:
			won++
			from[before[i]]++
		case now != before[i]:
			t.Fatalf("client %d moved from %s to %s", i, before[i], now)
		}
	}
	if even := testClients / 5; won < even*9/10 || won > even*11/10 {
		t.Errorf("won %d of %d", won, testClients)
	}
	if len(from) != 4 {
		t.Errorf("won from %v", from)
	}
}

// Balancers agree whatever order they know the comets in.
func TestRendezvousOrder(t *testing.T) {
	cs := gossiping(7)
	want := owners(cs)
	for seed := range uint64(5) {
		rand.New(rand.NewPCG(seed, 0)).Shuffle(len(cs), func(i, j int) { cs[i], cs[j] = cs[j], cs[i] })
		for i, got := range owners(cs) {
			if got != want[i] {
				t.Fatalf("client %d: %s and %s", i, got, want[i])
			}
		}
	}
}

func TestRendezvousEven(t *testing.T) {
	cs := gossiping(8)
	count := map[string]int{}
	for _, name := range owners(cs) {
		count[name]++
	}
	for _, c := range cs {
		if n, even := count[c.Name], testClients/8; n < even*9/10 || n > even*11/10 {
			t.Errorf("%s has %d, even is %d", c.Name, n, even)
		}
	}
	if chooseByHash(nil, 1) != nil {
		t.Error("somebody of nobody")
	}
}

// The choice is part of the contract between balancers of different versions: these
// values must never change.
func TestRendezvousStays(t *testing.T) {
	cs := gossiping(5)
	for i, want := range []string{"comet-0", "comet-1", "comet-0", "comet-2", "comet-4"} {
		if got := chooseByHash(cs, testKey(i)).Name; got != want {
			t.Errorf("%s goes to %s, want %s", testIP(i), got, want)
		}
	}
}

func BenchmarkRendezvous(b *testing.B) {
	cs := gossiping(16)
	for b.Loop() {
		chooseByHash(cs, testKey(1))
	}
}

func BenchmarkRendezvousWeighted(b *testing.B) {
	cs := gossiping(16)
	for i, c := range cs {
		c.setWeight(uint32(i + 1))
	}
	for b.Loop() {
		chooseByHash(cs, testKey(1))
	}
}

func weigh(cs []*Comet, weights ...uint32) {
	for i, w := range weights {
		cs[i].setWeight(w)
	}
}

// Each comet has clients in proportion to its weight, and one of weight 0 has none.
func TestRendezvousWeights(t *testing.T) {
	cs := gossiping(5)
	weigh(cs, 1, 2, 3, 0, 10)
	count := map[string]int{}
	for _, name := range owners(cs) {
		count[name]++
	}
	for i, w := range []int{1, 2, 3, 0, 10} {
		even := float64(testClients) * float64(w) / 16
		if n := float64(count[cs[i].Name]); math.Abs(n-even) > 5*math.Sqrt(even) {
			t.Errorf("%s of weight %d has %.0f clients, its share is %.0f", cs[i].Name, w, n, even)
		}
	}
	weigh(cs, 0, 0, 0, 0, 0)
	if c := chooseByHash(cs, 1); c != nil {
		t.Errorf("%s takes no new clients", c.Name)
	}
}

// The choice with weights is part of the contract between balancers too.
func TestRendezvousWeightsStay(t *testing.T) {
	cs := gossiping(5)
	weigh(cs, 1, 2, 3, 4, 5)
	got := ""
	for i := range 24 {
		got += chooseByHash(cs, testKey(i)).Name[len("comet-"):]
	}
	if want := "214244333322412442443324"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// Changing one comet moves clients only to or from that comet, in proportion to its share.
func TestChangesMoveOnlyWhoMust(t *testing.T) {
	weights := []uint32{1, 2, 3, 4}
	total := func(ws []uint32) (sum float64) {
		for _, w := range ws {
			sum += float64(w)
		}
		return sum
	}
	for _, c := range []struct {
		name  string
		at    int    // the comet that changes
		after uint32 // its weight then
	}{
		{"goes", 2, 0}, {"weighs more", 1, 5}, {"weighs less", 3, 1}, {"much more", 0, 1000}, {"comes", 4, 6},
	} {
		before := append(append([]uint32(nil), weights...), 0)
		after := append([]uint32(nil), before...)
		after[c.at] = c.after
		cs := gossiping(5)
		weigh(cs, before...)
		was := owners(cs)
		weigh(cs, after...)
		moved, wins := 0, after[c.at] > before[c.at]
		for i, now := range owners(cs) {
			if now == was[i] {
				continue
			}
			moved++
			if (wins && now != cs[c.at].Name) || (!wins && was[i] != cs[c.at].Name) {
				t.Fatalf("%s: client %d moved from %s to %s", c.name, i, was[i], now)
			}
		}
		share := math.Abs(float64(after[c.at])/total(after) - float64(before[c.at])/total(before))
		must := share * testClients
		if math.Abs(float64(moved)-must) > 5*math.Sqrt(must) {
			t.Errorf("%s: %d of %d moved, %.0f must", c.name, moved, testClients, must)
		}
	}
}

// Two balancers with the same list in another order agree on every key, whatever the
// weights, tiers and states.
func FuzzRendezvousAgrees(f *testing.F) {
	f.Add(uint64(1), uint64(2), []byte{1, 2, 3, 4, 0, 200})
	f.Add(uint64(7), uint64(7), []byte{1, 1, 1, 1})
	f.Fuzz(func(t *testing.T, key, order uint64, shape []byte) {
		var here []*Comet
		for i, b := range shape[:min(len(shape), 40)] {
			c := testComet(fmt.Sprintf("c%d", i%37), "", lifecycle.Healthy) // a name may stand there twice
			c.setWeight(uint32(b&31) * uint32(b&31) * 60)
			c.setTier(uint32(b >> 7))
			if b&0x60 == 0x60 {
				c.setState(lifecycle.Down)
			}
			here = append(here, c)
		}
		there := append([]*Comet(nil), here...)
		rand.New(rand.NewPCG(order, 0)).Shuffle(len(there), func(i, j int) { there[i], there[j] = there[j], there[i] })
		a, b := chooseByHash(here, key), chooseByHash(there, key)
		if a != b && (a == nil || b == nil || a.Name != b.Name) {
			t.Errorf("%v and %v", a, b)
		}
		for _, c := range here {
			if _, w := workSession.rank(c); w > 0 && a == nil {
				t.Errorf("nobody, but %s is open", c.Name)
			}
		}
	})
}

// The backups get new sessions only while no comet of a lower tier takes any.
func TestTiers(t *testing.T) {
	cs, o := gossiping(4), testOptions(1)
	cs[2].setTier(1)
	cs[3].setTier(1)
	takes := func(want ...int) {
		t.Helper()
		got := map[*Comet]bool{}
		for i := range 200 {
			got[chooseByHash(cs, testKey(i))] = true
			got[pickLessLoaded(cs, &o)] = true
		}
		if len(got) != len(want) {
			t.Errorf("%d comets take sessions, want %v", len(got), want)
		}
		for _, i := range want {
			if !got[cs[i]] {
				t.Errorf("comet %d takes none", i)
			}
		}
	}
	takes(0, 1)
	cs[0].setState(lifecycle.Down)
	takes(1)
	cs[1].setWeight(0)
	takes(2, 3)
	cs[0].setState(lifecycle.Healthy)
	takes(0)
}

// A backup never outbids a primary comet.
func TestBackupsAreOutbid(t *testing.T) {
	for _, backup := range []int{0, 1} {
		cs := gossiping(2)
		cs[backup].setTier(1)
		for i := range 1000 {
			if c := chooseByHash(cs, testKey(i)); c != cs[1-backup] {
				t.Fatal("a backup has clients beside a healthy comet")
			}
		}
	}
}

// An unlisted comet keeps its weight and tier, by which its clients are found. A gossiping comet loses both with its
// list entry.
func TestUnlistedKeepsItsWeight(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a weight=9 backup", "http://b")
		b.run()
		if a := b.comet("a:80"); a.weight.Load() != 9 || a.tier.Load() == 0 {
			t.Errorf("at first: weight %d, tier %d", a.weight.Load(), a.tier.Load())
		}
		b.setList("http://b weight=3")
		b.want("a:80", lifecycle.Draining)
		if a := b.comet("a:80"); a.weight.Load() != 9 || a.tier.Load() == 0 {
			t.Errorf("weight %d, tier %d", a.weight.Load(), a.tier.Load())
		}
		if n := b.comet("b:80").weight.Load(); n != 3 {
			t.Errorf("the one that is listed has weight %d", n)
		}
	})
}

func TestPrefixes(t *testing.T) {
	for _, c := range []struct {
		v4, v6 int
		a, b   string
		same   bool
	}{
		{32, 64, "10.1.2.3", "10.1.2.3", true},
		{32, 64, "10.1.2.3", "10.1.2.4", false},
		{24, 64, "10.1.2.3", "10.1.2.4", true},
		{24, 64, "10.1.2.3", "10.1.3.3", false},
		{32, 64, "2001:db8::1", "2001:db8::ffff:1", true},
		{32, 64, "2001:db8::1", "2001:db8:0:1::1", false},
		{32, 128, "2001:db8::1", "2001:db8::2", false},
		{32, 48, "2001:db8::1", "2001:db8:0:ffff::2", true},
		{1, 1, "10.1.2.3", "2001:db8::1", false},
	} {
		p := Prefixes{c.v4, c.v6}
		a, b := p.key(netip.MustParseAddr(c.a)), p.key(netip.MustParseAddr(c.b))
		if (a == b) != c.same {
			t.Errorf("/%d and /%d: %s and %s: same %v, want %v", c.v4, c.v6, c.a, c.b, a == b, c.same)
		}
	}
	p, a := Prefixes{32, 64}, netip.MustParseAddr("2001:db8::1")
	if n := testing.AllocsPerRun(100, func() { p.key(a) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
	p.key(netip.Addr{}) // of a client whose address is not known: any key, and no panic
}

// hashDepth matches the logarithm to nine digits, is monotonic, and is the same on every machine.
func TestDepth(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		x := rng.Uint64() >> rng.IntN(64)
		got := float64(hashDepth(x)) / (1 << 32)
		want := 64 - math.Log2(float64(x)+1)
		if math.Abs(got-want) > 1e-9 {
			t.Fatalf("depth(%#x) = %.12f, want %.12f", x, got, want)
		}
		if least, most := depthBounds(x); least > hashDepth(x) || most < hashDepth(x) || most-least > 1<<32/170 {
			t.Fatalf("depth(%#x) = %#x is said to be from %#x to %#x", x, hashDepth(x), least, most)
		}
		if y := x + rng.Uint64()>>rng.IntN(64); y > x && hashDepth(y) > hashDepth(x) {
			t.Fatalf("depth(%#x) = %d, depth(%#x) = %d", x, hashDepth(x), y, hashDepth(y))
		}
	}
	for x, want := range map[uint64]uint64{
		math.MaxUint64: 0, math.MaxUint64 >> 1: 1 << 32, 0: 64 << 32,
		0xc000000000000000: 0x6a3fe5c7, 0x123456789abcdef0: 0x3d053f6d3,
	} {
		if got := hashDepth(x); got != want {
			t.Errorf("depth(%#x) = %#x, want %#x", x, got, want)
		}
	}
}

// Bids that a quick look cannot tell apart are compared exactly, equal hashes by name.
func TestBids(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	close := 0
	for range 200_000 {
		b := bid{name: "a", weight: 1 + rng.Uint64N(3), hash: rng.Uint64()}
		o := bid{name: "b", weight: b.weight + 1, hash: rng.Uint64()}
		mine, theirs := b.weight*hashDepth(o.hash), o.weight*hashDepth(b.hash)
		if mine/theirs == 1 || theirs/max(mine, 1) == 1 {
			close++
		}
		if got := b.beats(&o); got != (mine > theirs) {
			t.Fatalf("%+v beats %+v: %v", b, o, got)
		}
	}
	if close < 1000 {
		t.Errorf("%d are close", close)
	}
	a, b := bid{name: "a", weight: 1, hash: 7}, bid{name: "b", weight: 1, hash: 7}
	if !a.beats(&b) || b.beats(&a) {
		t.Error("equal hashes are not in the order of names")
	}
}
