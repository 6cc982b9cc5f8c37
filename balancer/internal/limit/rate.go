package limit

import (
	"math/rand/v2"
	"time"
)

// A Rate admits one event in each interval, and a burst after a pause. The zero value is ready.
//
// Events that would have to wait too long are rejected. Take gives each of them a time of its own to come
// back, behind those that wait and at the same rate, so that they do not come back all at once.
type Rate struct {
	next  int64 // when the next event is due, after those that were admitted and wait for their time
	retry int64 // when the next rejected event is to come back
}

// maxRetry is the longest time after which a rejected event is told to come back.
const maxRetry = time.Minute

// Take admits an event that is to happen after the returned time, unless that exceeds patience. Then it is
// rejected, and may come back after the returned time. The burst is how much unused time is saved up.
func (l *Rate) Take(now int64, interval, burst, patience time.Duration) (after time.Duration, ok bool) {
	if after, ok = l.Reserve(now, interval, burst, patience); ok {
		return after, true
	}
	back := max(l.retry, l.next)
	after = time.Duration(back - now)
	if after > maxRetry {
		// Too many to keep them in order: they are spread at random.
		return maxRetry/2 + rand.N(maxRetry/2), false
	}
	l.retry = back + int64(interval)
	return after, false
}

// Reserve is like Take, but sets no time aside for a rejected event to come back.
func (l *Rate) Reserve(now int64, interval, burst, patience time.Duration) (after time.Duration, ok bool) {
	due := max(l.next, now-int64(burst))
	after = time.Duration(due - now)
	if after > max(0, patience) {
		return 0, false
	}
	l.next = due + int64(interval)
	return max(after, 0), true
}

// isIdle reports whether l has no backlog, and so behaves like a new limiter.
func (l *Rate) isIdle(now int64) bool { return max(l.next, l.retry) <= now }

// KeyedRate has a limiter for each key. It remembers a bounded number of them, those used last; a forgotten key
// starts afresh, which gains it one burst.
type KeyedRate[K comparable] struct {
	most         int
	young, older map[K]Rate // together limited to most
	forgotten    int
}

// NewKeyedRate returns a KeyedRate that remembers up to most keys.
func NewKeyedRate[K comparable](most int) KeyedRate[K] {
	return KeyedRate[K]{most: most, young: make(map[K]Rate)}
}

// Take is Rate.Take for one key.
func (k *KeyedRate[K]) Take(key K, now int64, interval, burst, patience time.Duration) (after time.Duration, ok bool) {
	l := k.get(key, now)
	after, ok = l.Take(now, interval, burst, patience)
	k.young[key] = l
	return after, ok
}

// Reserve is Rate.Reserve for one key.
func (k *KeyedRate[K]) Reserve(key K, now int64, interval, burst, patience time.Duration) (after time.Duration, ok bool) {
	l := k.get(key, now)
	after, ok = l.Reserve(now, interval, burst, patience)
	k.young[key] = l
	return after, ok
}

// get returns a copy of the limiter of a key, and makes room for the key among the young ones.
func (k *KeyedRate[K]) get(key K, now int64) Rate {
	l, known := k.young[key]
	if !known {
		l = k.older[key]
		if len(k.young) >= k.most/2 {
			k.forgetOlder(now)
		}
	}
	return l
}

// forgetOlder forgets the half that was not used lately.
func (k *KeyedRate[K]) forgetOlder(now int64) {
	for key, l := range k.older {
		if _, again := k.young[key]; !again && !l.isIdle(now) {
			k.forgotten++
		}
	}
	k.older, k.young = k.young, make(map[K]Rate, k.most/2)
}

// Len returns how many keys are remembered.
func (k *KeyedRate[K]) Len() int { return len(k.young) + len(k.older) }

// Forgotten returns how many keys were forgotten while they were still limited.
func (k *KeyedRate[K]) Forgotten() int { return k.forgotten }
