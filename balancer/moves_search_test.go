package balancer

import (
	"testing"
	"time"
)

func TestMessageBehindASearchGetsItsReplyInTime(t *testing.T) {
	t.Parallel()
	s := &webSocket{reattach: &reattachState{}}
	began := time.Now()
	first := s.beginSearch(began)
	second := s.beginSearch(first)
	if waited := second.Sub(began); waited >= 8*time.Second || !second.After(first) {
		t.Errorf("the second message may wait for %v, want more than the first and less than 8s", waited)
	}
	if got := s.beginSearch(second).Sub(second); got != first.Sub(began) {
		t.Errorf("the next search has %v, want the whole time again", got)
	}
}
