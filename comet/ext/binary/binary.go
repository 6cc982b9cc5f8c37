// Package binary supports messages with binary data, like CometD's BinaryExtension:
//
//	{"channel":"/file","data":{"data":"HelloWorld","last":true,"meta":{"name":"a"}},"ext":{"binary":{}}}
//
// The field data.data holds the bytes, encoded as Z85 (see [bayeux.AppendZ85]). data.last says that no further part
// follows. data.meta is optional, and may be any JSON. Clients with the extension send and receive bytes. A comet
// passes these messages on unchanged, even without this package.
//
// In listeners, services and remote calls, use [Of] to get the bytes of a message. To send bytes,
// publish, deliver or return a [Data].
package binary

import (
	"errors"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
)

const key = "binary"

// Data is the content of a binary message. It is a [comet.Payload].
type Data struct {
	Bytes []byte
	// Last says that these bytes are the last part of the data.
	Last bool
	// Meta is any JSON, or empty.
	Meta bayeux.RawJSON
}

// Payload implements [comet.Payload].
func (d Data) Payload() (data, ext bayeux.RawJSON) {
	data = `{}`
	data = data.With("data", bayeux.String(string(bayeux.AppendZ85(nil, d.Bytes))))
	data = data.With("last", "false")
	if d.Last {
		data = data.With("last", "true")
	}
	return data.With("meta", d.Meta), `{"` + key + `":{}}`
}

// ErrMalformed means that a message is not a valid binary message.
var ErrMalformed = errors.New("malformed binary message")

// Is reports whether a message is marked as binary.
func Is(m *comet.Message) bool {
	mark := m.ExtField(key)
	return mark != "" && mark != "null"
}

// Of returns the content of a binary message. It is decoded only once, for all callbacks. For any
// other message, the error wraps [ErrMalformed].
func Of(m *comet.Message) (Data, error) {
	if d, ok := m.Value(decoded{}).(Data); ok {
		return d, nil
	}
	d, err := parse(m)
	if err == nil {
		m.SetValue(decoded{}, d)
	}
	return d, err
}

type decoded struct{}

func parse(m *comet.Message) (d Data, err error) {
	if !Is(m) {
		return Data{}, ErrMalformed
	}
	text := m.Data.Field("data")
	if len(text) < 2 || text[0] != '"' {
		return Data{}, ErrMalformed
	}
	d.Bytes, err = bayeux.DecodeZ85(text.Text())
	if err != nil {
		return Data{}, errors.Join(ErrMalformed, err)
	}
	d.Last, d.Meta = m.Data.Field("last") == "true", m.Data.Field("meta")
	return d, nil
}

// New returns an extension, for [comet.Server.AddExtension], that deletes messages that are marked
// as binary but malformed. Their publishers get 404::message_deleted.
func New() comet.Extension {
	return comet.Extension{Incoming: func(m *comet.Message) bool {
		if !Is(m) {
			return true
		}
		_, err := Of(m)
		return err == nil
	}}
}
