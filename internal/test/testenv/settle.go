package testenv

import "slices"

// Settle samples figures that are noisy on a busy machine, and returns the median of each. It takes least
// samples, and continues up to most while any median exceeds its bound: noise averages out, but a real
// fault does not.
func Settle(least, most int, bounds []float64, sample func() []float64) []float64 {
	all := make([][]float64, len(bounds))
	medians := make([]float64, len(bounds))
	for n := 1; ; n++ {
		within := true
		for i, v := range sample() {
			all[i] = append(all[i], v)
			medians[i] = Median(all[i])
			within = within && medians[i] <= bounds[i]
		}
		if n >= most || (within && n >= least) {
			return medians
		}
	}
}

// Median returns the middle value, or the mean of the two middle values.
func Median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	n := len(sorted)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}
