package rendezvous

import "math/bits"

// hashDepth returns how far a hash lies below the top of its range: -log2((x+1)/2^64), in units of 2^-32. The
// server with the lowest depth per weight wins a key. Among weights w1, w2, ..., the first wins with
// probability w1/(w1+w2+...): for uniform u, -ln(u)/w is exponentially distributed with rate w, and that
// is the probability that the first such variable is the smallest.
//
// It is computed bit by bit in integers rather than with math.Log, so that the result is identical on all
// processors. It is monotonic in x, so servers of equal weight are ordered by their hashes.
func hashDepth(x uint64) uint64 {
	x++
	if x == 0 {
		return 0
	}
	zeros := bits.LeadingZeros64(x)
	return uint64(zeros+1)<<32 - log2Fraction(x<<zeros)
}

// log2Fraction returns log2(y/2^63) in units of 2^-32, for y/2^63 in [1, 2).
func log2Fraction(y uint64) uint64 {
	found := uint64(0)
	for range 32 { // squaring y yields the next bit
		hi, lo := bits.Mul64(y, y)
		found <<= 1
		if hi >= 1<<63 {
			found |= 1
			y = hi
		} else {
			y = hi<<1 | lo>>63
		}
	}
	return found
}

// log2Table tabulates log2Fraction at 256 evenly spaced points and at the upper end, for quick estimates.
var log2Table = func() (s [257]uint64) {
	for i := range uint64(256) {
		s[i] = log2Fraction(1<<63 | i<<55)
	}
	s[256] = 1 << 32
	return s
}()

// depthBounds returns lower and upper bounds for hashDepth(x).
func depthBounds(x uint64) (least, most uint64) {
	x++
	if x == 0 {
		return 0, 0
	}
	zeros := bits.LeadingZeros64(x)
	step, whole := x<<zeros<<1>>56, uint64(zeros+1)<<32
	return whole - log2Table[step+1], whole - log2Table[step]
}

// Bid is what a server offers for a key.
type Bid struct {
	Name   string // of the server
	Weight uint64 // 16 bits at most
	Hash   uint64 // of server and key; see Mix

	least, most uint64 // bounds for the depth of Hash; both 0 until computed
}

// Beats reports whether b wins against o. It is a total order: whoever compares, in
// whatever order, finds the same winner.
func (b *Bid) Beats(o *Bid) bool {
	if b.Weight == o.Weight && b.Hash != o.Hash { // the common case, small enough to be inlined
		return b.Hash > o.Hash
	}
	return b.beatsByWeight(o)
}

// beatsByWeight is the full comparison.
func (b *Bid) beatsByWeight(o *Bid) bool {
	if b.Weight != o.Weight {
		b.estimateDepth()
		o.estimateDepth()
		// weight/depth, the greater wins; 16 and 39 bits at most
		switch {
		case b.Weight*o.least > o.Weight*b.most:
			return true
		case b.Weight*o.most < o.Weight*b.least:
			return false
		}
		b.computeDepth()
		o.computeDepth()
		if mine, theirs := b.Weight*o.most, o.Weight*b.most; mine != theirs {
			return mine > theirs
		}
	}
	if b.Hash != o.Hash {
		return b.Hash > o.Hash
	}
	return b.Name < o.Name
}

// Mix combines the hashes of a server's name and a key. It is the splitmix64 finalizer, a bijection in
// which each input bit flips half of the output bits, so two servers' hashes for one key are
// uncorrelated.
func Mix(name, key uint64) uint64 {
	x := name ^ key
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func (b *Bid) estimateDepth() {
	if b.most == 0 {
		b.least, b.most = depthBounds(b.Hash)
	}
}

// computeDepth sets both bounds to the exact depth.
func (b *Bid) computeDepth() {
	if b.least != b.most {
		b.most = hashDepth(b.Hash)
		b.least = b.most
	}
}
