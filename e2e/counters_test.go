//go:build e2e

package e2e

import "github.com/halleycomet/halley/e2e/internal/cloud"

// unknown sums the 402s of the comets: requests that came to a comet which does
// not hold their session.
func unknown(comets []*cloud.Comet) float64 {
	n := 0.0
	for _, m := range comets {
		n += m.Unknown()
	}
	return n
}

// handshakes returns each comet's handshakes so far.
func handshakes(comets []*cloud.Comet) []float64 {
	var all []float64
	for _, m := range comets {
		all = append(all, m.Handshakes())
	}
	return all
}

// since returns how many handshakes there were since, in all, and at how many
// comets.
func since(comets []*cloud.Comet, before []float64) (total float64, used int) {
	for i, m := range comets {
		if n := m.Handshakes() - before[i]; n > 0 {
			total += n
			used++
		}
	}
	return total, used
}
