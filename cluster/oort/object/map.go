package object

import (
	"errors"
	"iter"
	"maps"
	"reflect"
	"strconv"
	"unicode/utf8"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
)

// Key is the type of a map's keys.
type Key interface{ ~string | ~int | ~int64 }

// Map is a map in which each comet has its own entries, and sees those of the others. Several may have the same key. It
// is CometD's OortStringMap or OortLongMap.
type Map[K Key, V any] struct{ *shared }

// Entry is an entry in the part of the comet whose Oort URL is Owner.
type Entry[K Key, V any] struct {
	Owner string
	Key   K
	Value V
}

// MapChange is a change of an entry.
type MapChange[K Key, V any] struct {
	Key K
	Change[V]
}

var errKey = errors.New("the key is not UTF-8")

// NewMap shares a map under a name. This comet's part begins empty. The cloud may be nil.
func NewMap[K Key, V any](cloud *oort.Cloud, name string, options ...Option) (*Map[K, V], error) {
	s, err := newShared(cloud, name, kindMap, "{}", "{}", options)
	if err != nil {
		return nil, err
	}
	return &Map[K, V]{s}, nil
}

// keyText returns a key as a whole part has it.
func keyText[K Key](key K) string {
	v := reflect.ValueOf(key)
	if v.CanInt() {
		return strconv.FormatInt(v.Int(), 10)
	}
	return v.String()
}

// keyItem returns an item with a key and further members. There, a number is not written as a string.
func keyItem[K Key](key K, more bayeux.RawJSON) bayeux.RawJSON {
	text := bayeux.RawJSON(keyText(key))
	if reflect.TypeFor[K]().Kind() == reflect.String {
		text = bayeux.String(string(text))
	}
	return `{"` + fieldKey + `":` + text + more + "}"
}

func (m *Map[K, V]) parseKey(owner, text string) (key K, ok bool) {
	v := reflect.ValueOf(&key).Elem()
	if !v.CanInt() {
		v.SetString(text)
		return key, true
	}
	n, _ := strconv.ParseInt(text, 10, 64)
	v.SetInt(n)
	if keyText(key) != text {
		m.warnLimited("a key of another type is left out", owner, errors.New("want a whole number"))
		return key, false
	}
	return key, true
}

func (m *Map[K, V]) encodeEntry(key K, value V) (bayeux.RawJSON, error) {
	if !utf8.ValidString(keyText(key)) {
		return "", m.wrapError(errKey)
	}
	text, err := encodeValue(value)
	if err != nil {
		return "", m.wrapError(err)
	}
	return text, nil
}

// Put sets an entry in this comet's part.
func (m *Map[K, V]) Put(key K, value V) error {
	_, err := m.put(key, value, true)
	return err
}

// PutIfAbsent is Put unless this comet's part has the key, and reports whether it has put. Other parts do not count.
func (m *Map[K, V]) PutIfAbsent(key K, value V) (bool, error) { return m.put(key, value, false) }

func (m *Map[K, V]) put(key K, value V, overwrite bool) (bool, error) {
	text, err := m.encodeEntry(key, value)
	if err != nil {
		return false, err
	}
	return m.updateOwnPart(func(own content) (string, bayeux.RawJSON) {
		if !overwrite && own.get(keyText(key)) != "" {
			return "", ""
		}
		return actionPut, keyItem(key, jsonMember(fieldValue, text))
	})
}

// Delete removes an entry from this comet's part, if it is there.
func (m *Map[K, V]) Delete(key K) error {
	_, err := m.updateOwnPart(func(own content) (string, bayeux.RawJSON) {
		if own.get(keyText(key)) == "" {
			return "", ""
		}
		return actionDelete, keyItem(key, "")
	})
	return err
}

// Set replaces this comet's whole part.
func (m *Map[K, V]) Set(part map[K]V) error {
	all := mapEntries{values: make(map[string]bayeux.RawJSON, len(part))}
	for key, value := range part {
		text, err := m.encodeEntry(key, value)
		if err != nil {
			return err
		}
		all.values[keyText(key)] = text
	}
	return m.replaceOwnPart(all.toJSON())
}

// Get returns the value of a key in this comet's part.
func (m *Map[K, V]) Get(key K) (V, bool) {
	return decodeValue[V](m.shared, m.url, m.lookupValue(m.url, keyText(key)))
}

// Find returns the first of FindAll, which is the same on every comet.
func (m *Map[K, V]) Find(key K) (value V, owner string, ok bool) {
	for owner, value := range m.FindAll(key) {
		return value, owner, true
	}
	return value, "", false
}

// FindAll yields the owners that have a key, and their values, in the order of Owners.
func (m *Map[K, V]) FindAll(key K) iter.Seq2[string, V] {
	return valuesForKey[V](m.shared, keyText(key))
}

// Part yields the entries of the comet with this Oort URL, as they were at one moment, in no order.
func (m *Map[K, V]) Part(owner string) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		var part map[string]bayeux.RawJSON
		m.readPart(owner, func(c content) { part = maps.Clone(c.(*mapEntries).values) })
		for name, text := range part {
			key, isKey := m.parseKey(owner, name)
			if value, ok := decodeValue[V](m.shared, owner, text); isKey && ok && !yield(key, value) {
				return
			}
		}
	}
}

// All yields the entries of all parts, in the order of Owners.
func (m *Map[K, V]) All() iter.Seq[Entry[K, V]] {
	return func(yield func(Entry[K, V]) bool) {
		for _, owner := range m.Owners() {
			for key, value := range m.Part(owner) {
				if !yield(Entry[K, V]{owner, key, value}) {
					return
				}
			}
		}
	}
}

// Len returns the number of entries in all parts, also of those that are of another type.
func (m *Map[K, V]) Len() int { return m.countItems() }

// Listen calls f with every entry, and then whenever one comes, changes or goes. See "Listeners" in the package overview.
func (m *Map[K, V]) Listen(f func(MapChange[K, V])) (stop func()) {
	return m.addListener(&listener{call: func(raw rawChange) {
		key, isKey := m.parseKey(raw.owner, raw.key)
		if c, ok := decodeChange[V](m.shared, raw); isKey && ok {
			f(MapChange[K, V]{key, c})
		}
	}})
}
