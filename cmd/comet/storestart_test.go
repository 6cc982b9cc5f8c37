package main

import (
	"errors"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestWhenAStoreNodeHasStarted(t *testing.T) {
	t.Parallel()
	const never = 1000
	for name, c := range map[string]struct{ healthyAt, aloneAfter, aloneUntil, want int }{ // seconds
		"the only node":                   {1, 0, never, 1},
		"the first of three":              {never, 0, never, 5},
		"the first, with a long log":      {never, 20, never, 25},
		"finds the others and catches up": {30, 0, 2, 30},
		"never catches up":                {never, 0, 2, 60},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			second := 0
			check := checkStoreStart(func() error {
				if second < c.healthyAt {
					return errors.New("behind")
				}
				return nil
			}, func() bool { return c.aloneAfter < second && second < c.aloneUntil })
			for ; second <= c.want; second++ {
				if started, err := check(); started != (second == c.want) || (err == nil) != (second >= c.healthyAt) {
					t.Fatalf("%s, after %d s: started: %v, %v", name, second, started, err)
				}
				time.Sleep(time.Second)
			}
		})
	}
}
