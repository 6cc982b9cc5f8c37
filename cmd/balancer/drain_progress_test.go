package main

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/balancer"
)

func TestPollsThatComeAndGoAreNoProgress(t *testing.T) {
	t.Parallel()
	steps := []balancer.DrainProgress{{Polls: 8}, {Polls: 7}, {Polls: 8}, {Polls: 7}, {Polls: 7, Moved: 1}, {Polls: 8, Moved: 1}, {Moved: 1, Done: true}}
	for keep, printed := range map[bool][]int{false: {0, 4, 6}, true: {0, 1, 4, 6}} {
		var got, want strings.Builder
		printer := progressPrinter{w: &got, keepsClients: keep}
		for _, p := range steps {
			printer.print(p)
		}
		for _, i := range printed {
			want.WriteString(formatProgress(steps[i]) + "\n")
		}
		if got.String() != want.String() {
			t.Errorf("with keep=%v, got\n%swant\n%s", keep, &got, &want)
		}
	}
}
