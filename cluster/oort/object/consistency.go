package object

import (
	"errors"
	"fmt"
)

// consistencyCheck reports contradictions in an object's state. Tests call it.
func (s *shared) consistencyCheck() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var errs []error
	wrong := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }

	for owner, part := range s.partsByOwner() {
		limit := MaxPartSize
		if owner == s.url {
			limit = s.limit
		}
		text := part.toJSON()
		bytes, items := part.size()
		if (bytes != len(text) && bytes != len(text)+1) || (items > 0 && checkSize(bytes, items, limit) != nil) {
			wrong("the part of %q has %d bytes, counted as %d, limited to %d", owner, len(text), bytes, limit)
		}
		again, err := s.kind.parse(text, MaxPartSize)
		if err != nil {
			wrong("the part of %q cannot be read again: %w", owner, err)
			continue
		}
		for key, value := range again.all() {
			if part.get(key) != value {
				wrong("the part of %q has %q under %q, but would send %q", owner, part.get(key), key, value)
			}
		}
	}
	for _, p := range s.peers {
		bytes := 0
		for _, early := range p.early {
			bytes += len(early.action) + len(early.item)
		}
		if bytes != p.earlyBytes || bytes > maxEarlyBytes || len(p.early) > maxEarlyItems {
			wrong("%d early items of %q have %d bytes, counted as %d", len(p.early), p.url, bytes, p.earlyBytes)
		}
		if (len(p.early) > 0 && p.pullTimer == nil) || (p.pushPending && p.pushTimer == nil) {
			wrong("something waits for %q, and no timer runs", p.url)
		}
	}
	if (s.checkTimer != nil) != (len(s.peers) > 0) || (s.closed && len(s.peers)+len(s.listeners) > 0) {
		wrong("%d peers and %d listeners; checks run: %t, closed: %t", len(s.peers), len(s.listeners), s.checkTimer != nil, s.closed)
	}
	return errors.Join(errs...)
}
