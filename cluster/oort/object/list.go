package object

import (
	"iter"
	"slices"
	"strconv"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
)

// List is a list in which each comet has its own elements, and sees those of the others. Elements are equal if their
// JSON values are. It is CometD's OortList.
type List[T any] struct{ *shared }

// ListChange tells that the part of the comet whose Oort URL is Owner has an element once more, or once less.
type ListChange[T any] struct {
	Owner   string
	Element T
	Added   bool
}

// NewList shares a list under a name. This comet's part begins empty. The cloud may be nil.
func NewList[T any](cloud *oort.Cloud, name string, options ...Option) (*List[T], error) {
	s, err := newShared(cloud, name, kindList, "[]", "[]", options)
	if err != nil {
		return nil, err
	}
	return &List[T]{s}, nil
}

func (l *List[T]) encodeElements(values ...T) ([]string, error) {
	texts := make([]string, len(values))
	for i, value := range values {
		text, err := encodeValue(value)
		if err != nil {
			return nil, l.wrapError(err)
		}
		texts[i] = canonicalJSON(string(text))
	}
	return texts, nil
}

// Add appends elements to this comet's part, all or none.
func (l *List[T]) Add(values ...T) error {
	texts, err := l.encodeElements(values...)
	if len(texts) > 0 {
		_, err = l.updateOwnPart(func(content) (string, bayeux.RawJSON) { return actionAdd, jsonArray(texts) })
	}
	return err
}

// Remove removes all elements from this comet's part that equal one of these.
func (l *List[T]) Remove(values ...T) error {
	texts, err := l.encodeElements(values...)
	if err != nil {
		return err
	}
	slices.Sort(texts)
	_, err = l.updateOwnPart(func(own content) (string, bayeux.RawJSON) {
		// Only what is there, and once, so that the message is no larger than the part.
		texts = slices.DeleteFunc(slices.Compact(texts), func(text string) bool { return own.get(text) == "" })
		if len(texts) == 0 {
			return "", ""
		}
		return actionRemove, jsonArray(texts)
	})
	return err
}

// Set replaces this comet's whole part.
func (l *List[T]) Set(part []T) error {
	texts, err := l.encodeElements(part...)
	if err != nil {
		return err
	}
	return l.replaceOwnPart(jsonArray(texts))
}

// Contains reports whether any comet's part has an element.
func (l *List[T]) Contains(value T) bool {
	texts, err := l.encodeElements(value)
	return err == nil && slices.ContainsFunc(l.Owners(), func(owner string) bool { return l.lookupValue(owner, texts[0]) != "" })
}

// Part yields the elements of the comet with this Oort URL, as they were at one moment, in their order.
func (l *List[T]) Part(owner string) iter.Seq[T] {
	return func(yield func(T) bool) {
		var part []string
		l.readPart(owner, func(c content) { part = c.(*listElements).inOrder() })
		for _, text := range part {
			if value, ok := decodeValue[T](l.shared, owner, bayeux.RawJSON(text)); ok && !yield(value) {
				return
			}
		}
	}
}

// All yields the elements of all parts, each with its owner, in the order of Owners.
func (l *List[T]) All() iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for _, owner := range l.Owners() {
			for value := range l.Part(owner) {
				if !yield(owner, value) {
					return
				}
			}
		}
	}
}

// Len returns the number of elements in all parts, also of those that are of another type.
func (l *List[T]) Len() int { return l.countItems() }

// Listen calls f with every element, and then whenever one comes or goes. See "Listeners" in the package overview.
func (l *List[T]) Listen(f func(ListChange[T])) (stop func()) {
	each := &listener{}
	each.call = func(raw rawChange) {
		before, _ := strconv.Atoi(string(raw.before)) // none is 0
		after, _ := strconv.Atoi(string(raw.after))
		for range max(after-before, before-after) {
			if value, ok := decodeValue[T](l.shared, raw.owner, bayeux.RawJSON(raw.key)); ok && !each.isStopped() {
				f(ListChange[T]{raw.owner, value, after > before})
			}
		}
	}
	return l.addListener(each)
}
