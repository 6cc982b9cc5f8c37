package object

import (
	"container/list"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/halleycomet/halley/bayeux"
)

// content is a part, as JSON. For comparisons and change events, every kind is treated as values under keys. Its strings are
// copies, so that none keeps a whole message in memory.
type content interface {
	toJSON() bayeux.RawJSON
	// size returns the length of json or one more, and the number of items.
	size() (bytes, items int)
	get(key string) bayeux.RawJSON
	all() iter.Seq2[string, bayeux.RawJSON]
	// applyItem performs an item update, wholly or not at all.
	applyItem(action string, item bayeux.RawJSON, limit int, tell changeFunc) error
}

// changeFunc is called when the value under a key has changed. An empty value means that there is none.
type changeFunc func(key string, before, after bayeux.RawJSON)

// kind is what tells an object, a map and a list apart.
type kind struct {
	itemType string
	parse    func(part bayeux.RawJSON, limit int) (content, error)
}

var (
	kindValue = kind{"", parseSingle}
	kindMap   = kind{"oort.map.entry", parseEntries}
	kindList  = kind{"oort.list.element", parseElements}

	errShape = errors.New("it belongs to another kind of object, or is malformed")
)

func checkSize(bytes, items, limit int) error {
	switch {
	case bytes > limit:
		return fmt.Errorf("%w: over %d bytes (see PartSize)", ErrTooLarge, limit)
	case items > MaxItems:
		return fmt.Errorf("%w: over %d items", ErrTooLarge, MaxItems)
	}
	return nil
}

func cloneJSON(text bayeux.RawJSON) bayeux.RawJSON {
	return bayeux.RawJSON(strings.Clone(string(text)))
}

// singleValue is the part of an Object: one value under the empty key.
type singleValue bayeux.RawJSON

func parseSingle(part bayeux.RawJSON, limit int) (content, error) {
	if part == "" {
		return nil, errShape
	}
	return singleValue(cloneJSON(part)), checkSize(len(part), 1, limit)
}

func (s singleValue) toJSON() bayeux.RawJSON    { return bayeux.RawJSON(s) }
func (s singleValue) size() (bytes, items int)  { return len(s), 1 }
func (s singleValue) get(string) bayeux.RawJSON { return s.toJSON() }

func (s singleValue) all() iter.Seq2[string, bayeux.RawJSON] {
	return func(yield func(string, bayeux.RawJSON) bool) { yield("", s.toJSON()) }
}

func (singleValue) applyItem(string, bayeux.RawJSON, int, changeFunc) error { return errShape }

// mapEntries is the part of a Map. A key that is a number is kept as its digits.
type mapEntries struct {
	values map[string]bayeux.RawJSON
	bytes  int
}

func parseEntries(part bayeux.RawJSON, limit int) (content, error) {
	if !strings.HasPrefix(string(part), "{") {
		return nil, errShape
	}
	e := &mapEntries{values: map[string]bayeux.RawJSON{}, bytes: len("{}")}
	var err error
	gjson.Parse(string(part)).ForEach(func(key, value gjson.Result) bool {
		err = e.set(key.Str, bayeux.RawJSON(value.Raw), limit)
		return err == nil
	})
	return e, err
}

// set puts a value under a key, or with an empty one deletes it.
func (e *mapEntries) set(key string, value bayeux.RawJSON, limit int) error {
	bytes, items, keyBytes := e.bytes, len(e.values), len(bayeux.String(key))+len(":,")
	if old := e.values[key]; old != "" {
		bytes, items = bytes-keyBytes-len(old), items-1
	}
	if value == "" {
		delete(e.values, key)
	} else {
		bytes += keyBytes + len(value)
		if err := checkSize(bytes, items+1, limit); err != nil {
			return err
		}
		e.values[strings.Clone(key)] = cloneJSON(value)
	}
	e.bytes = bytes
	return nil
}

func (e *mapEntries) applyItem(action string, item bayeux.RawJSON, limit int, notify changeFunc) error {
	var rawKey, value bayeux.RawJSON
	item.Members(func(name string, v bayeux.RawJSON) {
		if name == fieldKey {
			rawKey = v
		} else if name == fieldValue && action != actionDelete {
			value = v
		}
	})
	key := string(rawKey)
	if strings.HasPrefix(key, `"`) {
		key = rawKey.Text()
	}
	before := e.values[key]
	switch puts := action == actionPut || action == actionPutAbsent; {
	case rawKey == "", puts && value == "", !puts && action != actionDelete:
		return errShape
	case action == actionPutAbsent && before != "":
		return nil
	}
	if err := e.set(key, value, limit); err != nil {
		return err
	}
	notify(strings.Clone(key), before, e.values[key])
	return nil
}

func (e *mapEntries) toJSON() bayeux.RawJSON {
	text := append(make([]byte, 0, e.bytes), '{')
	for key, value := range e.values {
		if len(text) > 1 {
			text = append(text, ',')
		}
		text = append(append(append(text, bayeux.String(key)...), ':'), value...)
	}
	return bayeux.RawJSON(append(text, '}'))
}

func (e *mapEntries) size() (bytes, items int)               { return e.bytes, len(e.values) }
func (e *mapEntries) get(key string) bayeux.RawJSON          { return e.values[key] }
func (e *mapEntries) all() iter.Seq2[string, bayeux.RawJSON] { return maps.All(e.values) }

// listElements is the part of a List. Its keys are the elements in canonical form, and a key's value is how often it occurs.
type listElements struct {
	order  list.List // of strings
	places map[string][]*list.Element
	bytes  int
}

func parseElements(part bayeux.RawJSON, limit int) (content, error) {
	e := &listElements{places: map[string][]*list.Element{}, bytes: len("[]")}
	return e, e.applyItem(actionAdd, part, limit, func(string, bayeux.RawJSON, bayeux.RawJSON) {})
}

// canonicalJSON returns the same text for equal values, in whatever order and with whatever escapes they were written.
func canonicalJSON(text string) string {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var value any
	if d.Decode(&value) == nil {
		if canonical, err := json.Marshal(value); err == nil {
			return string(canonical)
		}
	}
	return strings.Clone(text)
}

func (e *listElements) applyItem(action string, item bayeux.RawJSON, limit int, notify changeFunc) (err error) {
	if !strings.HasPrefix(string(item), "[") || (action != actionAdd && action != actionRemove) {
		return errShape
	}
	var added []string
	bytes := e.bytes
	gjson.Parse(string(item)).ForEach(func(_, element gjson.Result) bool {
		key := canonicalJSON(element.Raw)
		if action == actionRemove {
			notify(key, e.get(key), "")
			e.remove(key)
			return true
		}
		added, bytes = append(added, key), bytes+len(key)+len(",")
		err = checkSize(bytes, e.order.Len()+len(added), limit)
		return err == nil
	})
	if err != nil {
		return err
	}
	for _, key := range added {
		before := e.get(key)
		e.places[key] = append(e.places[key], e.order.PushBack(key))
		e.bytes += len(key) + len(",")
		notify(key, before, e.get(key))
	}
	return nil
}

func (e *listElements) remove(key string) {
	for _, place := range e.places[key] {
		e.order.Remove(place)
		e.bytes -= len(key) + len(",")
	}
	delete(e.places, key)
}

// inOrder returns the elements.
func (e *listElements) inOrder() []string {
	all := make([]string, 0, e.order.Len())
	for place := e.order.Front(); place != nil; place = place.Next() {
		all = append(all, place.Value.(string))
	}
	return all
}

func (e *listElements) toJSON() bayeux.RawJSON   { return jsonArray(e.inOrder()) }
func (e *listElements) size() (bytes, items int) { return e.bytes, e.order.Len() }

func (e *listElements) get(key string) bayeux.RawJSON {
	if n := len(e.places[key]); n > 0 {
		return jsonInt(int64(n))
	}
	return ""
}

func (e *listElements) all() iter.Seq2[string, bayeux.RawJSON] {
	return func(yield func(string, bayeux.RawJSON) bool) {
		for place := e.order.Front(); place != nil; place = place.Next() {
			if key := place.Value.(string); e.places[key][0] == place && !yield(key, e.get(key)) {
				return
			}
		}
	}
}

func jsonArray(elements []string) bayeux.RawJSON {
	return bayeux.RawJSON("[" + strings.Join(elements, ",") + "]")
}
