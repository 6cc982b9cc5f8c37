package store

import (
	"github.com/halleycomet/halley/bayeux"
)

// Coverage says since when channels are durable: for each channel or pattern, the position after which all its messages
// are in the log.
type Coverage map[string]uint64

// With returns the coverage after patterns have become the durable ones, at the position end. What was durable before
// and still is keeps its position, also if its pattern is now wider or narrower.
func (c Coverage) With(patterns []string, end uint64) Coverage {
	next := Coverage{}
	for _, pattern := range patterns {
		next[pattern] = min(end, c.durableSince(pattern))
	}
	for old, since := range c {
		if n := next.durableSince(old); since < n && n < MaxPosition {
			next[old] = since
		}
	}
	return next
}

// Since returns the oldest position from which the log has all that a subscription gets on durable channels. It is 0 if
// none of its channels is durable.
func (c Coverage) Since(subscription string) (since uint64) {
	for pattern := range c {
		switch {
		case bayeux.Covers(pattern, subscription):
			return c.durableSince(subscription)
		case bayeux.Covers(subscription, pattern):
			since = max(since, c.durableSince(pattern))
		}
	}
	return since
}

// durableSince returns since when a channel or pattern is durable as a whole, or MaxPosition.
func (c Coverage) durableSince(name string) uint64 {
	oldest := uint64(MaxPosition)
	for pattern, since := range c {
		if bayeux.Covers(pattern, name) {
			oldest = min(oldest, since)
		}
	}
	return oldest
}
