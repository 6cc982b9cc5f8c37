package confirm

import (
	"testing"
	"time"
)

func TestBudgetAllowsItsShareOfEachPeriod(t *testing.T) {
	t.Parallel()
	var budget Budget
	for period, want := range map[time.Duration]int{time.Second: 500, time.Second / 4: 125} {
		budget.Renew(period)
		got := 0
		for got <= want && budget.Take() {
			got++
		}
		if got != want {
			t.Errorf("a period of %v allows %d replies, want %d", period, got, want)
		}
	}
}
