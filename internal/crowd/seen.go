package crowd

import "slices"

// Seen is the exact set of message numbers that a client has received, in any order. It stores only the
// gaps, so it is small when little is missing.
type Seen struct {
	// Top is one above the highest number.
	Top int64
	// gaps are the numbers below Top that have not come, in order.
	gaps []Gap
}

// Gap is a range of numbers that have not come: from From up to, not including, To.
type Gap struct{ From, To int64 }

// Arrival classifies a delivery to a client.
type Arrival int

// The arrivals.
const (
	InOrder   Arrival = iota // new, and higher than all earlier numbers
	Overtaken                // new, but received after a higher number
	Doubled                  // its number was there already
)

// Add takes a number, at least 0.
func (s *Seen) Add(seq int64) Arrival {
	if seq >= s.Top {
		if seq > s.Top {
			s.gaps = append(s.gaps, Gap{s.Top, seq})
		}
		s.Top = seq + 1
		return InOrder
	}
	i, missing := s.findGap(seq)
	if !missing {
		return Doubled
	}
	switch g := &s.gaps[i]; {
	case g.To-g.From == 1:
		s.gaps = slices.Delete(s.gaps, i, i+1)
	case seq == g.From:
		g.From++
	case seq == g.To-1:
		g.To--
	default:
		behind := Gap{seq + 1, g.To}
		g.To = seq
		s.gaps = slices.Insert(s.gaps, i+1, behind)
	}
	return Overtaken
}

// findGap finds the gap that a number below Top is in.
func (s *Seen) findGap(seq int64) (int, bool) {
	return slices.BinarySearchFunc(s.gaps, seq, func(g Gap, seq int64) int {
		switch {
		case g.To <= seq:
			return -1
		case g.From > seq:
			return 1
		}
		return 0
	})
}

// Has reports whether seq is in the set.
func (s *Seen) Has(seq int64) bool {
	if seq >= s.Top {
		return false
	}
	_, missing := s.findGap(seq)
	return !missing
}

// Missing yields the gaps of all numbers below limit.
func (s *Seen) Missing(limit int64, yield func(Gap)) {
	for _, g := range s.gaps {
		g.To = min(g.To, limit)
		if g.From < g.To {
			yield(g)
		}
	}
	if s.Top < limit {
		yield(Gap{s.Top, limit})
	}
}

// Count returns the size of the set.
func (s *Seen) Count() int64 {
	n := s.Top
	for _, g := range s.gaps {
		n -= g.To - g.From
	}
	return n
}
