package logfiles

import (
	"bytes"
	"math/bits"
	"strings"
)

// subjectSet is a Bloom filter of subjects, and of the filters that match them.
type subjectSet [64]uint64

// subjectKey is the FNV-1a hash of a subject or filter.
type subjectKey uint64

const emptyKey subjectKey = 14695981039346656037

func (k subjectKey) with(c byte) subjectKey { return (k ^ subjectKey(c)) * 1099511628211 }

func keyOf(filter string) subjectKey {
	k := emptyKey
	for _, c := range []byte(filter) {
		k = k.with(c)
	}
	return k
}

// bits returns the key's places in a subjectSet.
func (k subjectKey) bits() [4]uint64 {
	mixed := uint64(k^k>>32) * 0x9E3779B97F4A7C15
	return [4]uint64{mixed >> 52, mixed >> 40 & 4095, mixed >> 28 & 4095, mixed >> 16 & 4095}
}

// addSubject adds a.b.c, a.b.*, a.b.> and a.> for the subject a.b.c.
func (s *subjectSet) addSubject(subject []byte) {
	k, parent := emptyKey, emptyKey
	for _, c := range subject {
		k = k.with(c)
		if c == '.' {
			parent = k
			s.addKey(k.with('>'))
		}
	}
	s.addKey(parent.with('*'))
	s.addKey(k)
}

func (s *subjectSet) addKey(k subjectKey) {
	for _, bit := range k.bits() {
		s[bit/64] |= 1 << (bit % 64)
	}
}

// isCrowded reports whether a quarter of the bits are set, so that one in 256 absent keys seems to be there.
func (s *subjectSet) isCrowded() bool {
	set := 0
	for _, word := range s {
		set += bits.OnesCount64(word)
	}
	return set >= len(s)*64/4
}

func (s *subjectSet) mayHave(k subjectKey) bool {
	for _, bit := range k.bits() {
		if s[bit/64]&(1<<(bit%64)) == 0 {
			return false
		}
	}
	return true
}

// anySubject is the filter that all subjects fit.
const anySubject = ">"

// isDeep reports whether a filter matches any number of further tokens.
func isDeep(filter string) bool { return filter == anySubject || strings.HasSuffix(filter, ".>") }

// matchesFilter reports whether a subject fits a filter, which may end in .* or .>.
func matchesFilter(filter string, subject []byte) bool {
	deep, shallow, n := isDeep(filter), strings.HasSuffix(filter, ".*"), len(filter)-1
	if !deep && !shallow {
		return filter == string(subject)
	}
	return len(subject) > n && string(subject[:n]) == filter[:n] && (deep || bytes.IndexByte(subject[n:], '.') < 0)
}
