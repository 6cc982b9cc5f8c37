package backend

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// asker is a party that asks some questions in a row.
type asker struct {
	name      string
	class     class
	questions int
}

// orderOfTurns lets the askers arrive at a full lane, frees one place at a time, and returns who got each. No question is answered.
func orderOfTurns(t *testing.T, askers []asker) string {
	l := newLane(questionTimeout, questionTimeout, maxDecision)
	for range maxRunning {
		l.running <- struct{}{}
	}
	turns := make(chan string, maxRunning)
	var all sync.WaitGroup
	for _, a := range askers {
		all.Go(func() {
			var together *series
			if a.class == classMoved {
				together = new(series)
			}
			defer together.leaveGate()
			for range a.questions {
				if _, err := l.awaitTurn(t.Context(), question{from: sender{party: a.name}, class: a.class}, together); err == nil {
					turns <- a.name
				}
			}
		})
		time.Sleep(time.Millisecond)
	}
	var order strings.Builder
	for range maxRunning {
		<-l.running
		time.Sleep(time.Millisecond)
		if len(turns) > 0 {
			order.WriteString(<-turns)
		}
	}
	all.Wait()
	return order.String()
}

func TestOrderOfTurnsInAFullLane(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		askers []asker
		want   string
	}{
		"subscribes go in order of arrival": {[]asker{{"a", classSubscribe, 2}, {"b", classSubscribe, 2}, {"c", classSubscribe, 1}}, "abcab"},
		"a series stays together":           {[]asker{{"a", classMoved, 3}, {"b", classMoved, 3}}, "aaabbb"},
		"the newest series goes first":      {[]asker{{"a", classMoved, 1}, {"b", classMoved, 1}, {"c", classMoved, 1}}, "acb"},
		"a series with a full share lets others pass": {
			[]asker{{"a", classMoved, maxPartyRunning + 1}, {"b", classMoved, 1}}, strings.Repeat("a", maxPartyRunning) + "b",
		},
		"a new subscribe passes delayed ones": {[]asker{{"a", classDelayed, 1}, {"b", classDelayed, 1}, {"c", classSubscribe, 1}}, "acb"},
		"a new subscribe passes a series":     {[]asker{{"a", classMoved, 3}, {"b", classSubscribe, 1}}, "abaa"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				if got := orderOfTurns(t, c.askers); got != c.want {
					t.Errorf("the places went to %q, want %q", got, c.want)
				}
			})
		})
	}
}
