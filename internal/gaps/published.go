package gaps

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync"
)

// Published knows when a comet last published on each channel, and under each pattern. It takes at most 7 MiB. When it has had to
// forget a name, it returns a later moment for it, but never an earlier one. The zero value is empty.
type Published struct {
	mu      sync.Mutex
	buckets map[uint16]*bucket
}

// bucket has the latest names with the same bits in their hash. A name that has been pushed out is no later than the oldest one left.
type bucket struct {
	names  [bucketSize]uint16 // further bits of each name's hash
	stamps [bucketSize]Stamp
}

const bucketSize = 8

// maxDepth is the number of segments up to which patterns are told apart. It bounds the work for a long name.
const maxDepth = 8

// scope says which channels an entry stands for, in relation to its path.
type scope uint64

const (
	scopeSelf     scope = iota // the path itself
	scopeChildren              // those one segment below it
	scopeDeeper                // those further below
)

var seed = maphash.MakeSeed()

// keyOf returns the bucket of an entry, and its name there.
func keyOf(path string, s scope) (index, name uint16) {
	sum := (maphash.String(seed, path) + uint64(s)) * 0x9e3779b97f4a7c15 // The odd factor spreads the scope over the upper bits.
	return uint16(sum >> 48), uint16(sum >> 32)
}

// Note records a message on a valid channel.
func (p *Published) Note(channel string, at Stamp) {
	parent := channel[:strings.LastIndexByte(channel, '/')]
	p.mu.Lock()
	defer p.mu.Unlock()
	p.raise(channel, scopeSelf, at)
	p.raise(parent, scopeChildren, at)
	for end, depth := 0, 0; end < len(parent) && depth <= maxDepth; end++ {
		if parent[end] == '/' {
			p.raise(parent[:end], scopeDeeper, at)
			depth++
		}
	}
}

// NoteAlone records a message under a name, and under no pattern.
func (p *Published) NoteAlone(name string, at Stamp) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.raise(name, scopeSelf, at)
}

func (p *Published) raise(path string, s scope, at Stamp) {
	index, name := keyOf(path, s)
	b := p.buckets[index]
	if b == nil {
		if p.buckets == nil {
			p.buckets = make(map[uint16]*bucket)
		}
		b = new(bucket)
		p.buckets[index] = b
	}
	i := b.find(name)
	b.names[i], b.stamps[i] = name, max(b.stamps[i], at)
}

// find returns the place of a name, or else that of the oldest entry.
func (b *bucket) find(name uint16) int {
	if i := slices.Index(b.names[:], name); i >= 0 {
		return i
	}
	return slices.Index(b.stamps[:], slices.Min(b.stamps[:]))
}

// Latest returns when the last message on a channel or under a pattern was noted, or 0.
func (p *Published) Latest(name string) Stamp {
	p.mu.Lock()
	defer p.mu.Unlock()
	if path, ok := strings.CutSuffix(name, "/**"); ok {
		return max(p.read(path, scopeChildren), p.read(firstSegments(path, maxDepth), scopeDeeper))
	}
	if path, ok := strings.CutSuffix(name, "/*"); ok {
		return p.read(path, scopeChildren)
	}
	return p.read(name, scopeSelf)
}

func (p *Published) read(path string, s scope) Stamp {
	index, name := keyOf(path, s)
	if b := p.buckets[index]; b != nil {
		return b.stamps[b.find(name)]
	}
	return 0
}

// firstSegments returns a path without what follows its first n segments.
func firstSegments(path string, n int) string {
	for end := range len(path) {
		if path[end] == '/' {
			if n == 0 {
				return path[:end]
			}
			n--
		}
	}
	return path
}
