package rendezvous

import (
	"math"
	"math/rand/v2"
	"testing"
)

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
		b := Bid{Name: "a", Weight: 1 + rng.Uint64N(3), Hash: rng.Uint64()}
		o := Bid{Name: "b", Weight: b.Weight + 1, Hash: rng.Uint64()}
		mine, theirs := b.Weight*hashDepth(o.Hash), o.Weight*hashDepth(b.Hash)
		if mine/theirs == 1 || theirs/max(mine, 1) == 1 {
			close++
		}
		if got := b.Beats(&o); got != (mine > theirs) {
			t.Fatalf("%+v beats %+v: %v", b, o, got)
		}
	}
	if close < 1000 {
		t.Errorf("%d are close", close)
	}
	a, b := Bid{Name: "a", Weight: 1, Hash: 7}, Bid{Name: "b", Weight: 1, Hash: 7}
	if !a.Beats(&b) || b.Beats(&a) {
		t.Error("equal hashes are not in the order of names")
	}
}
