package access

import (
	"iter"
	"slices"
	"strings"

	"github.com/halleycomet/halley/bayeux"
)

// ruleIndex is a tree of patterns with a level for each segment. It only narrows down which rules may cover a channel, and
// leaves the decision to them. It names a rule by its place in the list. The zero value is empty.
type ruleIndex struct {
	// next has a child for each name, and one under * for both that wildcard and all placeholders.
	next map[string]*ruleIndex
	// ending has the rules whose patterns end here, and deep those that go on with **.
	ending, deep []int
}

func (n *ruleIndex) add(place int, pattern []segment) {
	for _, s := range pattern {
		if s.text == "**" {
			n.deep = append(n.deep, place)
			return
		}
		if n.next == nil {
			n.next = map[string]*ruleIndex{}
		}
		if n.next[s.indexKey()] == nil {
			n.next[s.indexKey()] = &ruleIndex{}
		}
		n = n.next[s.indexKey()]
	}
	n.ending = append(n.ending, place)
}

func (s segment) indexKey() string {
	if s.claim != "" {
		return "*"
	}
	return s.text
}

// find yields each rule that may cover a channel or pattern, once, and in no particular order.
func (n *ruleIndex) find(channel string) iter.Seq[int] {
	return func(yield func(int) bool) { n.walk(strings.TrimPrefix(bayeux.CleanChannel(channel), "/"), true, yield) }
}

// findInOrder returns the same rules in the order of their list.
func (n *ruleIndex) findInOrder(channel string) []int { return slices.Sorted(n.find(channel)) }

// walk yields the rules for the rest of a channel, and reports whether yield wants more.
func (n *ruleIndex) walk(rest string, hasRest bool, yield func(int) bool) bool {
	if n == nil {
		return true
	}
	isLast := func(place int) bool { return !yield(place) }
	if !hasRest {
		return !slices.ContainsFunc(n.ending, isLast)
	}
	if slices.ContainsFunc(n.deep, isLast) {
		return false
	}
	text, rest, hasRest := strings.Cut(rest, "/")
	if text != "*" && !n.next[text].walk(rest, hasRest, yield) {
		return false
	}
	return n.next["*"].walk(rest, hasRest, yield)
}
