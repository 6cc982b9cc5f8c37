// Package metafields adds an application's own fields, such as credentials, to a client's /meta/ messages. They never go into a
// publish, because Faye passes a publish's ext on to its subscribers.
//
// The package has no goroutines, no locks and no state.
package metafields

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/halleycomet/halley/bayeux"
)

// protocolFields are the fields to which Bayeux gives a meaning that a client must control itself.
var protocolFields = []string{
	"advice", "channel", "clientId", "connectionType", "data", "error", "id", "minimumVersion", "subscription", "successful",
	"supportedConnectionTypes", "version",
}

// Check reports why fields cannot be added to messages. Its error quotes no value. Empty fields are valid.
func Check(fields bayeux.RawJSON) error {
	if fields == "" {
		return nil
	}
	var members, ext map[string]json.RawMessage
	err := json.Unmarshal([]byte(fields), &members)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf(`invalid JSON at byte %d; write an object such as '{"ext":{"token":"…"}}'`, syntax.Offset)
	}
	if members == nil || !utf8.ValidString(string(fields)) {
		return errors.New(`must be a JSON object in UTF-8, such as '{"ext":{"token":"…"}}'`)
	}
	for name := range members {
		if slices.Contains(protocolFields, name) {
			return fmt.Errorf("the field %s belongs to the Bayeux protocol", name)
		}
	}
	if text := members["ext"]; text != nil && (json.Unmarshal(text, &ext) != nil || ext == nil) {
		return errors.New("the field ext must be an object")
	}
	for name := range ext {
		if name == "ack" || strings.HasPrefix(name, "halley.") {
			return errors.New("ext.ack and the extensions that begin with halley. belong to the client itself")
		}
	}
	return nil
}

// Add returns a request with the fields in each of its /meta/ messages. A message keeps the members that its ext already has.
// The fields must have passed [Check].
func Add(request []byte, fields bayeux.RawJSON) []byte {
	var messages []json.RawMessage
	if fields == "" || json.Unmarshal(request, &messages) != nil {
		return request
	}
	var texts [][]byte
	for _, text := range messages {
		m := bayeux.RawJSON(text)
		if strings.HasPrefix(m.Field("channel").Text(), "/meta/") {
			m = addToMessage(m, fields)
		}
		texts = append(texts, []byte(m))
	}
	return fmt.Appendf(nil, "[%s]", bytes.Join(texts, []byte(",")))
}

func addToMessage(m, fields bayeux.RawJSON) bayeux.RawJSON {
	ownExt := m.Field("ext")
	fields.Members(func(name string, value bayeux.RawJSON) {
		if name == "ext" {
			ownExt.Members(func(name string, own bayeux.RawJSON) { value = value.With(name, own) })
		}
		m = m.With(name, value)
	})
	return m
}
