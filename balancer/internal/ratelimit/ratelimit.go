// Package ratelimit limits how often something happens, for all together or for each key. What comes too
// soon is told how long to wait, or when to come back. It follows GCRA (ITU-T I.371): instead of tokens a
// limiter keeps the time at which the next event is due.
//
// Nothing here is safe for concurrent use, and nothing looks at a clock: times are nanoseconds of any clock
// that the caller has.
package ratelimit

import (
	"math/rand/v2"
	"time"
)

// A Limiter admits one event in each interval, and a burst after a pause. The zero value is ready.
//
// Events that would have to wait too long are rejected. Take gives each of them a time of its own to come
// back, behind those that wait and at the same rate, so that they do not come back all at once.
type Limiter struct {
	next  int64 // when the next event is due, after those that were admitted and wait for their time
	retry int64 // when the next rejected event is to come back
}

// maxRetry is the longest time after which a rejected event is told to come back.
const maxRetry = time.Minute

// Take admits an event that is to happen after the returned time, unless that exceeds patience. Then it is
// rejected, and may come back after the returned time. The burst is how much unused time is saved up.
func (l *Limiter) Take(now int64, interval, burst, patience time.Duration) (after time.Duration, ok bool) {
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
func (l *Limiter) Reserve(now int64, interval, burst, patience time.Duration) (after time.Duration, ok bool) {
	due := max(l.next, now-int64(burst))
	after = time.Duration(due - now)
	if after > max(0, patience) {
		return 0, false
	}
	l.next = due + int64(interval)
	return max(after, 0), true
}

// isIdle reports whether l has no backlog, and so behaves like a new limiter.
func (l *Limiter) isIdle(now int64) bool { return max(l.next, l.retry) <= now }

// Keyed has a limiter for each key. It remembers a bounded number of them, those used last; a forgotten key
// starts afresh, which gains it one burst.
type Keyed[K comparable] struct {
	most         int
	young, older map[K]Limiter // together limited to most
	forgotten    int
}

// NewKeyed returns a Keyed that remembers up to most keys.
func NewKeyed[K comparable](most int) Keyed[K] {
	return Keyed[K]{most: most, young: make(map[K]Limiter)}
}

// Take is Limiter.Take for one key.
func (k *Keyed[K]) Take(key K, now int64, interval, burst, patience time.Duration) (after time.Duration, ok bool) {
	l := k.get(key, now)
	after, ok = l.Take(now, interval, burst, patience)
	k.young[key] = l
	return after, ok
}

// Reserve is Limiter.Reserve for one key.
func (k *Keyed[K]) Reserve(key K, now int64, interval, burst, patience time.Duration) (after time.Duration, ok bool) {
	l := k.get(key, now)
	after, ok = l.Reserve(now, interval, burst, patience)
	k.young[key] = l
	return after, ok
}

// get returns a copy of the limiter of a key, and makes room for the key among the young ones.
func (k *Keyed[K]) get(key K, now int64) Limiter {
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
func (k *Keyed[K]) forgetOlder(now int64) {
	for key, l := range k.older {
		if _, again := k.young[key]; !again && !l.isIdle(now) {
			k.forgotten++
		}
	}
	k.older, k.young = k.young, make(map[K]Limiter, k.most/2)
}

// Len returns how many keys are remembered.
func (k *Keyed[K]) Len() int { return len(k.young) + len(k.older) }

// Forgotten returns how many keys were forgotten while they were still limited.
func (k *Keyed[K]) Forgotten() int { return k.forgotten }
