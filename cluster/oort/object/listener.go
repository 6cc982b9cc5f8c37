package object

import (
	"slices"
	"sync"

	"github.com/halleycomet/halley/bayeux"
)

// maxListenerBacklog is how many bytes of changes wait for a listener one by one. Further ones are merged.
const maxListenerBacklog = 4 << 20

// slot is a key in an owner's part.
type slot struct{ owner, key string }

// rawChange is a change of the value in a slot. An empty value is none.
type rawChange struct {
	slot
	before, after bayeux.RawJSON
}

func (c rawChange) sizeInBytes() int { return 64 + len(c.key) + len(c.before) + len(c.after) }

// listener calls a function with the changes, on a goroutine that runs while there are any.
type listener struct {
	call func(rawChange)

	mu      sync.Mutex // comes after the object's
	queue   []rawChange
	bytes   int                // of queue
	merged  map[slot]rawChange // what came after the queue was full; no larger than the parts before and after
	running bool
	stopped bool
}

// addListener registers l, which gets the current contents and then each change.
func (s *shared) addListener(l *listener) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return func() {}
	}
	s.listeners = append(s.listeners, l)
	for owner, part := range s.partsByOwner() {
		for key, value := range part.all() {
			l.enqueueChange(rawChange{slot{owner, key}, "", value})
		}
	}
	return func() {
		l.stop()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.listeners = slices.DeleteFunc(s.listeners, func(other *listener) bool { return other == l })
	}
}

// changeNotifier returns a function that tells the listeners of changes in an owner's part, while the lock is held.
func (s *shared) changeNotifier(owner string) changeFunc {
	return func(key string, before, after bayeux.RawJSON) {
		if before == after {
			return
		}
		for _, l := range s.listeners {
			l.enqueueChange(rawChange{slot{owner, key}, before, after})
		}
	}
}

// notifyDifference reports a part's replacement item by item. Either part may be nil. The lock is held.
func (s *shared) notifyDifference(owner string, before, after content) {
	if len(s.listeners) == 0 {
		return
	}
	notify := s.changeNotifier(owner)
	get := func(c content, key string) bayeux.RawJSON {
		if c == nil {
			return ""
		}
		return c.get(key)
	}
	if before != nil {
		for key, value := range before.all() {
			if get(after, key) == "" {
				notify(key, value, "")
			}
		}
	}
	if after != nil {
		for key, value := range after.all() {
			notify(key, get(before, key), value)
		}
	}
}

func (l *listener) enqueueChange(c rawChange) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.stopped:
		return
	case l.merged == nil && l.bytes < maxListenerBacklog:
		l.queue, l.bytes = append(l.queue, c), l.bytes+c.sizeInBytes()
	case l.merged == nil:
		l.merged = map[slot]rawChange{c.slot: c}
	default:
		if earlier, ok := l.merged[c.slot]; ok {
			c.before = earlier.before
		}
		l.merged[c.slot] = c
		if c.before == c.after {
			delete(l.merged, c.slot)
		}
	}
	if !l.running {
		l.running = true
		go func() {
			for c, ok := l.nextChange(); ok; c, ok = l.nextChange() {
				l.call(c)
			}
		}()
	}
}

// nextChange returns the next change. If there is none, the goroutine must end.
func (l *listener) nextChange() (c rawChange, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		for _, c := range l.merged {
			l.queue, l.bytes = append(l.queue, c), l.bytes+c.sizeInBytes()
		}
		l.merged = nil
	}
	if len(l.queue) == 0 {
		l.queue, l.running = nil, false
		return c, false
	}
	c, l.queue[0] = l.queue[0], rawChange{}
	l.queue, l.bytes = l.queue[1:], l.bytes-c.sizeInBytes()
	return c, true
}

func (l *listener) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped, l.queue, l.bytes, l.merged = true, nil, 0, nil
}

func (l *listener) isStopped() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stopped
}
