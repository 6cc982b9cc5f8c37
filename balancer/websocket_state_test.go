package balancer

import "testing"

func TestSocketStates(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		events []socketEvent
		want   socketState
	}{
		"settles":                       {[]socketEvent{socketSettled}, socketRelaying},
		"is redirected only at first":   {[]socketEvent{socketSettled, socketNamesOtherComet}, socketRelaying},
		"decides anew at each comet":    {[]socketEvent{socketNamesOtherComet, socketAttached}, socketDeciding},
		"keeps its session":             {[]socketEvent{socketSettled, socketKeepsSession}, socketResuming},
		"cannot regain a lost session":  {[]socketEvent{socketLosesSession, socketKeepsSession, socketSettled}, socketWithoutSession},
		"gets no comet after a refusal": {[]socketEvent{socketSettled, socketRefused, socketAttached}, socketStale},
	} {
		got := socketDeciding
		for _, e := range c.events {
			got = got.after(e)
		}
		if got != c.want {
			t.Errorf("%s: the state is %d, want %d", name, got, c.want)
		}
	}
}
