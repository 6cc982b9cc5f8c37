package bayeux

import (
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/tidwall/gjson"
)

// RawJSON is the text of a JSON value as it was received. It is empty if the field was missing, but
// not if it was null.
type RawJSON string

// MarshalJSON implements json.Marshaler.
func (r RawJSON) MarshalJSON() ([]byte, error) {
	if r == "" {
		return []byte("null"), nil
	}
	return []byte(r), nil
}

// Message is a received Bayeux message, a request or a reply. Missing fields have their zero value. JSON fields that
// have no field in this struct are available in Raw.
type Message struct {
	// Channel is empty if the field is missing or not a string.
	Channel string
	// ID is the id as a string. An id that was sent as a number is kept as its digits, as in CometD's
	// replies.
	ID string
	// HasID distinguishes an empty id from a missing one.
	HasID bool
	// ClientID is the session to which the message belongs.
	ClientID string
	// ConnectionType is the transport named in a /meta/connect.
	ConnectionType string
	// Error is the error of an unsuccessful reply.
	Error string
	// Successful is the result in a reply. HasSuccessful reports whether the message has this field.
	Successful, HasSuccessful bool

	// Data, Ext, Advice, Subscription and SupportedConnectionTypes are the received texts.
	Data, Ext, Advice, Subscription, SupportedConnectionTypes RawJSON

	// Raw is the whole object.
	Raw RawJSON
}

// The errors of [Parse].
var (
	// ErrSyntax means that the body is not valid JSON in UTF-8.
	ErrSyntax = errors.New("not valid JSON in UTF-8")
	// ErrNotMessages means that the body is valid JSON, but neither an object nor an array of objects, or that
	// it has over 4096 objects that are, on average, too short to be messages.
	ErrNotMessages = errors.New("neither a message nor an array of messages")
	// ErrDuplicateField means that a message has a protocol field twice.
	ErrDuplicateField = errors.New("duplicate field")
	// ErrTooDeep means that objects and arrays are nested deeper than MaxDepth.
	ErrTooDeep = errors.New("nested too deeply")
)

// MaxDepth is the maximum nesting depth of arrays and objects, including the array of messages. That counts even if a
// message comes without one, since it may be passed on in one. The limit protects the receivers of a message, whose parsers
// are often recursive.
const MaxDepth = 128

// errTooMany is for more objects than [maxMessagesIn].
var errTooMany = fmt.Errorf("%w: too many objects for their size", ErrNotMessages)

// maxMessagesIn limits the number of messages in size bytes. Messages with a channel always fit, but a run of empty objects,
// which would need sixty times its size in memory, does not.
func maxMessagesIn(size int) int { return max(4096, size/len(`{"channel":"/a"}`)) }

// Parse parses the messages of a request, a response or a WebSocket frame. An empty array gives no
// messages and no error. The result does not alias body.
func Parse(body []byte) ([]Message, error) {
	s := string(body)
	i := nextToken(s, 0)
	alone, around := i < len(s) && s[i] == '{', 0
	if alone {
		around = 1 // the array
	}
	if tooDeep(s, around) { // first, since the validator is recursive
		return nil, ErrTooDeep
	}
	if !utf8.Valid(body) || !gjson.ValidBytes(body) {
		return nil, ErrSyntax
	}
	if !alone {
		if s[i] != '[' {
			return nil, ErrNotMessages
		}
		i = nextToken(s, i+1)
	}
	msgs := make([]Message, 0, 1)
	for i < len(s) && s[i] != ']' {
		if s[i] != '{' {
			return nil, ErrNotMessages
		}
		if len(msgs) == maxMessagesIn(len(s)) {
			return nil, errTooMany
		}
		if len(msgs) == 1 { // the others are likely to be of the first one's size
			msgs = slices.Grow(msgs, min(len(s)/len(msgs[0].Raw), 128))
		}
		msgs = append(msgs, Message{})
		m := &msgs[len(msgs)-1]
		if err := m.parseObject(s[i:]); err != nil {
			return nil, err
		}
		i = nextToken(s, i+len(m.Raw))
	}
	return msgs, nil
}

// parseObject reads the valid object with which s begins.
func (m *Message) parseObject(s string) (err error) {
	var seen field
	end := eachMember(s, 0, func(key, value string) {
		f := fieldOf(unquoteJSON(key))
		if seen&f != 0 && err == nil {
			err = fmt.Errorf("%w %q", ErrDuplicateField, unquoteJSON(key))
		}
		seen |= f
		m.setField(f, value)
	})
	m.Raw = RawJSON(s[:end])
	return err
}

// field is a set of protocol fields.
type field uint16

const (
	fieldChannel field = 1 << iota
	fieldID
	fieldClientID
	fieldConnectionType
	fieldError
	fieldSuccessful
	fieldData
	fieldExt
	fieldAdvice
	fieldSubscription
	fieldSupportedConnectionTypes
)

// fieldOf returns the protocol field of that name, or none.
func fieldOf(name string) field {
	switch name {
	case "channel":
		return fieldChannel
	case "id":
		return fieldID
	case "clientId":
		return fieldClientID
	case "connectionType":
		return fieldConnectionType
	case "error":
		return fieldError
	case "successful":
		return fieldSuccessful
	case "data":
		return fieldData
	case "ext":
		return fieldExt
	case "advice":
		return fieldAdvice
	case "subscription":
		return fieldSubscription
	case "supportedConnectionTypes":
		return fieldSupportedConnectionTypes
	}
	return 0
}

// setField gives a field the JSON value v.
func (m *Message) setField(f field, v string) {
	switch f {
	case fieldChannel:
		m.Channel = unquoteJSON(v)
	case fieldID:
		if v[0] == '"' {
			m.ID, m.HasID = unquoteJSON(v), true
		} else if v != "null" {
			m.ID, m.HasID = v, true
		}
	case fieldClientID:
		m.ClientID = unquoteJSON(v)
	case fieldConnectionType:
		m.ConnectionType = unquoteJSON(v)
	case fieldError:
		m.Error = unquoteJSON(v)
	case fieldSuccessful:
		m.Successful, m.HasSuccessful = v == "true", v == "true" || v == "false"
	case fieldData:
		m.Data = RawJSON(v)
	case fieldExt:
		m.Ext = RawJSON(v)
	case fieldAdvice:
		m.Advice = RawJSON(v)
	case fieldSubscription:
		m.Subscription = RawJSON(v)
	case fieldSupportedConnectionTypes:
		m.SupportedConnectionTypes = RawJSON(v)
	}
}

// ExtField returns the value of a key in the message's ext object, or an empty one if it is
// missing.
func (m *Message) ExtField(key string) RawJSON {
	return m.Ext.Field(key)
}

// Field returns the value of a key if r is an object, and an empty value otherwise.
func (r RawJSON) Field(key string) RawJSON {
	var found RawJSON
	obj := gjson.Parse(string(r))
	if !obj.IsObject() {
		return ""
	}
	obj.ForEach(func(k, v gjson.Result) bool {
		if k.String() == key {
			found = RawJSON(v.Raw)
		}
		return true
	})
	return found
}

// Text returns the string that r represents, or an empty one if r is not a JSON string.
func (r RawJSON) Text() string { return gjson.Parse(string(r)).Str }

// Strings returns the strings of an array, or a single string if r is one. The second result is
// false if r is neither, or if an element is not a string.
func (r RawJSON) Strings() ([]string, bool) {
	v := gjson.Parse(string(r))
	if v.Type == gjson.String {
		return []string{v.String()}, true
	}
	if !v.IsArray() {
		return nil, false
	}
	var out []string
	ok := true
	v.ForEach(func(_, e gjson.Result) bool {
		ok = e.Type == gjson.String
		if ok {
			out = append(out, e.String())
		}
		return ok
	})
	return out, ok
}
