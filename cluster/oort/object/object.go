package object

import (
	"fmt"
	"iter"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
)

// Object is a value of which each comet has its own, and sees those of the others. It is CometD's OortObject.
type Object[T any] struct{ *shared }

// Change is a change of a value in the part of one comet.
type Change[T any] struct {
	// Owner is the Oort URL of that comet.
	Owner string
	// Old is the value before if HadOld, and New the value after if HasNew. At least one of them is there.
	Old, New       T
	HadOld, HasNew bool
}

func decodeChange[T any](s *shared, raw rawChange) (c Change[T], ok bool) {
	c.Owner = raw.owner
	c.Old, c.HadOld = decodeValue[T](s, raw.owner, raw.before)
	c.New, c.HasNew = decodeValue[T](s, raw.owner, raw.after)
	return c, c.HadOld || c.HasNew
}

// NewObject shares an object under a name, with initial as this comet's part. The cloud may be nil.
func NewObject[T any](cloud *oort.Cloud, name string, initial T, options ...Option) (*Object[T], error) {
	text, err := encodeValue(initial)
	if err != nil {
		return nil, fmt.Errorf("object %q: %w", name, err)
	}
	var zero T
	blank, _ := encodeValue(zero) // none if it is null
	s, err := newShared(cloud, name, kindValue, text, blank, options)
	if err != nil {
		return nil, err
	}
	return &Object[T]{s}, nil
}

// Set replaces this comet's part.
func (o *Object[T]) Set(value T) error {
	text, err := encodeValue(value)
	if err != nil {
		return o.wrapError(err)
	}
	return o.replaceOwnPart(text)
}

// Get returns this comet's part.
func (o *Object[T]) Get() T {
	value, _ := o.Part(o.url)
	return value
}

// Part returns the part of the comet with this Oort URL, if it is known.
func (o *Object[T]) Part(owner string) (T, bool) {
	return decodeValue[T](o.shared, owner, o.lookupValue(owner, ""))
}

// All yields the owners and their parts, in the order of Owners.
func (o *Object[T]) All() iter.Seq2[string, T] { return valuesForKey[T](o.shared, "") }

// valuesForKey yields what each owner has under a key.
func valuesForKey[T any](s *shared, key string) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for _, owner := range s.Owners() {
			if value, ok := decodeValue[T](s, owner, s.lookupValue(owner, key)); ok && !yield(owner, value) {
				return
			}
		}
	}
}

// Listen calls f with every part, and then whenever one comes, changes or goes. See "Listeners" in the package overview.
func (o *Object[T]) Listen(f func(Change[T])) (stop func()) {
	return o.addListener(&listener{call: func(raw rawChange) {
		if c, ok := decodeChange[T](o.shared, raw); ok {
			f(c)
		}
	}})
}

// Long is a counter to which each comet adds its own share. It is CometD's OortLong.
type Long struct{ *Object[int64] }

// NewLong shares a counter under a name. This comet's part begins at 0. The cloud may be nil.
func NewLong(cloud *oort.Cloud, name string) (*Long, error) {
	o, err := NewObject[int64](cloud, name, 0)
	if err != nil {
		return nil, err
	}
	return &Long{o}, nil
}

// Add adds delta to this comet's part, and returns the new part.
func (l *Long) Add(delta int64) (int64, error) {
	old, err := l.modify(func(n int64) int64 { return n + delta })
	if err != nil {
		return 0, err
	}
	return old + delta, nil
}

// Swap replaces this comet's part, and returns the old one.
func (l *Long) Swap(value int64) (old int64, err error) {
	return l.modify(func(int64) int64 { return value })
}

// CompareAndSwap replaces this comet's part if it is old, and reports whether it was.
func (l *Long) CompareAndSwap(old, value int64) (bool, error) {
	was, err := l.modify(func(n int64) int64 {
		if n == old {
			return value
		}
		return n
	})
	return err == nil && was == old, err
}

func (l *Long) modify(f func(int64) int64) (old int64, err error) {
	_, err = l.updateOwnPart(func(own content) (string, bayeux.RawJSON) {
		old, _ = decodeValue[int64](l.shared, l.url, own.toJSON())
		if n := f(old); n != old {
			return "", jsonInt(n)
		}
		return "", ""
	})
	return old, err
}

// Sum returns the sum of all parts.
func (l *Long) Sum() (sum int64) {
	for _, n := range l.All() {
		sum += n
	}
	return sum
}
