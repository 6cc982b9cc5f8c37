package chaos

import (
	"slices"
	"testing"
	"time"
)

// A client that notices late that it was cut off was not connected meanwhile.
func TestWhoNoticesLateWasAway(t *testing.T) {
	at := func(n float64) time.Duration { return time.Hour + time.Duration(n*float64(100*time.Millisecond)) }
	c := newTally(make([]Kind, 1), time.Second, time.Second) // with an interval of 100 ms
	c.addConnected(3, time.Minute)
	c.markStart(at(0))
	c.addConnected(-1, at(4.5))
	c.countCutOff(at(2.5), at(4.5))
	c.addConnected(1, at(6.5))
	c.addConnected(-1, at(7.5))
	c.countCutOff(at(-9), at(0.5)) // within one interval
	var got []int
	for _, p := range c.reportPoints(at(7.9)) {
		got = append(got, p.Connected)
	}
	if want := []int{3, 3, 2, 2, 2, 2, 3, 2}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
