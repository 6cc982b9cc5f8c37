package concurrency

import "testing"

func TestQuickLimiterDoesNotHideASlowOne(t *testing.T) {
	t.Parallel()
	slow := &Limiter{pace: pace{secondsEach: 0.5}}
	quick := &Limiter{pace: pace{secondsEach: 0.001}}
	if a, b := SlowerPace(slow, quick), SlowerPace(quick, slow); a != 2 || b != 2 {
		t.Errorf("got %v and %v requests a second, want 2", a, b)
	}
}
