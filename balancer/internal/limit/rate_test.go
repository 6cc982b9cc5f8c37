package limit

import (
	"testing"
	"time"
)

func TestRate(t *testing.T) {
	const interval = 10 * time.Millisecond
	var l Rate
	at := func(now time.Duration, burst, patience, want time.Duration, wantOK bool) {
		t.Helper()
		got, ok := l.Take(int64(now), interval, burst, patience)
		if got != want || ok != wantOK {
			t.Errorf("at %v: %v, %v; want %v, %v", now, got, ok, want, wantOK)
		}
	}
	// Without burst and patience: one in each interval, and each that is rejected has an
	// interval of its own to come back.
	at(time.Second, 0, 0, 0, true)
	at(time.Second, 0, 0, interval, false)
	at(time.Second, 0, 0, 2*interval, false)
	at(time.Second+interval, 0, 0, 0, true)
	// With patience: the next ones queue.
	at(time.Second+interval, 0, 2*interval, interval, true)
	at(time.Second+interval, 0, 2*interval, 2*interval, true)
	at(time.Second+interval, 0, 2*interval, 3*interval, false)
	// With a burst: what was saved up is admitted at once, and no more.
	l = Rate{}
	for range 4 {
		at(time.Minute, 3*interval, 0, 0, true)
	}
	at(time.Minute, 3*interval, 0, interval, false)
	// None is told to come back later than after maxRetry.
	l = Rate{}
	for range 10_000 {
		if after, ok := l.Take(0, interval, 0, 0); !ok && after > maxRetry {
			t.Fatalf("to come back after %v", after)
		}
	}
}

// However many keys there are, a bounded number is remembered: those used last.
func TestKeyedRateIsBounded(t *testing.T) {
	k := NewKeyedRate[int](100)
	take := func(key int) bool {
		_, ok := k.Take(key, 0, time.Second, 0, 0)
		return ok
	}
	if !take(1) || take(1) {
		t.Fatal("key 1 is not limited")
	}
	for key := 2; key < 50; key++ {
		take(key)
	}
	if take(1) {
		t.Error("key 1 is forgotten while there is room")
	}
	for key := 100; key < 10_100; key++ {
		take(key)
		if n := k.Len(); n > 150 {
			t.Fatalf("%d are remembered", n)
		}
		if key%40 == 0 && take(1) {
			t.Fatalf("key 1, used all the time, is forgotten at %d", key)
		}
	}
	if k.Forgotten() == 0 {
		t.Error("none counts as forgotten")
	}
}
