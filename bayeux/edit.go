package bayeux

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"
)

// scratchSize is the size of a buffer on the stack. A text that fits is allocated only once, as a string.
const scratchSize = 512

// With returns the object r with a key set to value, or removed if value is empty. The other
// members keep their text and order. If r is not an object, it is treated as an empty one.
func (r RawJSON) With(key string, value RawJSON) RawJSON {
	dst := append(slices.Grow(make([]byte, 0, scratchSize), len(r)+len(key)+len(value)+6), '{')
	comma := func() {
		if len(dst) > 1 {
			dst = append(dst, ',')
		}
	}
	if obj := gjson.Parse(string(r)); obj.IsObject() {
		obj.ForEach(func(k, v gjson.Result) bool {
			if k.String() != key {
				comma()
				dst = append(dst, k.Raw...)
				dst = append(dst, ':')
				dst = append(dst, v.Raw...)
			}
			return true
		})
	}
	if value != "" {
		comma()
		dst = gjson.AppendJSONString(dst, key)
		dst = append(dst, ':')
		dst = append(dst, value...)
	}
	return RawJSON(append(dst, '}'))
}

// Set changes a top-level field of the message, both in the parsed fields and in Raw. An empty
// value removes it. The value must be valid JSON.
func (m *Message) Set(name string, value RawJSON) {
	m.Raw = m.Raw.With(name, value)
	m.clearField(fieldOf(name))
	if v := strings.TrimSpace(string(value)); v != "" {
		m.setField(fieldOf(name), v)
	}
}

// SetExt changes a key in the message's ext object. An empty value removes it, and ext as well if
// it was the last key.
func (m *Message) SetExt(key string, value RawJSON) {
	ext := m.Ext.With(key, value)
	if ext == "{}" {
		ext = ""
	}
	m.Set("ext", ext)
}

// SetExt changes a key in the reply's ext object. An empty value removes it.
func (r *Reply) SetExt(key string, value RawJSON) {
	if value != "" || r.Ext != "" {
		r.Ext = r.Ext.With(key, value)
	}
}

func (m *Message) clearField(f field) {
	switch f {
	case fieldChannel:
		m.Channel = ""
	case fieldID:
		m.ID, m.HasID = "", false
	case fieldClientID:
		m.ClientID = ""
	case fieldConnectionType:
		m.ConnectionType = ""
	case fieldError:
		m.Error = ""
	case fieldSuccessful:
		m.Successful, m.HasSuccessful = false, false
	case fieldData:
		m.Data = ""
	case fieldExt:
		m.Ext = ""
	case fieldAdvice:
		m.Advice = ""
	case fieldSubscription:
		m.Subscription = ""
	case fieldSupportedConnectionTypes:
		m.SupportedConnectionTypes = ""
	}
}

// JSON returns a value as JSON. A RawJSON is returned as it is, anything else is encoded by encoding/json. What [Parse]
// would not take as the data of a message is an error.
func JSON(value any) (RawJSON, error) {
	var text []byte
	raw, _ := value.(RawJSON)
	if raw != "" {
		text = []byte(raw)
		if !json.Valid(text) {
			return "", ErrSyntax
		}
	} else {
		var err error
		if text, err = json.Marshal(value); err != nil {
			return "", err
		}
		raw = RawJSON(text)
	}
	switch {
	case !utf8.Valid(text):
		return "", ErrSyntax
	case tooDeep(string(raw), 2): // the array and the message
		return "", ErrTooDeep
	}
	return raw, nil
}

// String returns s as a JSON string.
func String(s string) RawJSON {
	return RawJSON(gjson.AppendJSONString(make([]byte, 0, scratchSize), s))
}

// Members calls f for each key and value if r is an object.
func (r RawJSON) Members(f func(key string, value RawJSON)) {
	if obj := gjson.Parse(string(r)); obj.IsObject() {
		obj.ForEach(func(k, v gjson.Result) bool {
			f(k.String(), RawJSON(v.Raw))
			return true
		})
	}
}
