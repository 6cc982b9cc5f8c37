package discovery

import (
	"hash/crc32"
	"maps"
)

const (
	// plainHold is how many answers in a row must lack a comet, since the name servers of a zone do not change at the same moment.
	plainHold = 2
	// sampleHold takes its place if the answers are samples. That is half an hour at the default interval.
	sampleHold = 360
	// minSample is the length to which Route 53 cuts its answers. Consul's usually are longer.
	minSample = 8
)

// history tells whether a comet that an answer lacks has left. Some name servers list only a random sample, without saying so.
// That shows when an address leaves and returns while the answers keep their length. Only answers that were not seen
// before count for that, because caches of different ages repeat theirs in turn during a rolling update.
type history struct {
	count    int            // how many answers there were, which is also the number of the last one
	lastSeen map[string]int // the number of the last answer that had an address

	// These are about the answers since their length last changed.
	length         int
	first, lastNew int            // the numbers of the first one, and of the last that was not seen before
	checksums      map[uint32]int // the number of the last answer that had a checksum
	areSamples     bool
}

func (h *history) add(got []Comet) {
	if h.count == 0 {
		h.lastSeen = make(map[string]int)
	}
	h.count++
	if len(got) != h.length {
		h.length, h.first, h.checksums, h.areSamples = len(got), h.count, make(map[uint32]int), false
	}
	var checksum uint32 // does not depend on the order
	hasReturn := false
	for _, c := range got {
		if seen := h.lastSeen[c.Addr]; seen >= h.first && seen < h.lastNew {
			hasReturn = true
		}
		h.lastSeen[c.Addr] = h.count
		checksum += crc32.ChecksumIEEE([]byte(c.Addr))
	}
	if isNew := h.checksums[checksum] == 0; isNew {
		h.lastNew = h.count
		h.areSamples = h.areSamples || (hasReturn && len(got) >= minSample)
	}
	h.checksums[checksum] = h.count

	maxAge := sampleHold
	if len(h.lastSeen) > maxListed {
		maxAge = plainHold
	}
	maps.DeleteFunc(h.lastSeen, func(_ string, seen int) bool { return h.count-seen >= maxAge })
	maps.DeleteFunc(h.checksums, func(_ uint32, seen int) bool { return h.count-seen >= maxAge })
}

// holds reports whether a comet is missing from the last answer, and is to stay nevertheless.
func (h *history) holds(addr string) bool {
	seen, isRemembered := h.lastSeen[addr]
	isMissing := seen < h.count
	return isRemembered && isMissing && (h.areSamples || h.count-seen < plainHold)
}
