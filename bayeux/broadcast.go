package bayeux

import (
	"slices"
	"strings"
)

// broadcastFields has the names that client libraries read in any message, and for each the values that subscribers may
// get. Typed libraries fail on a whole answer if one field has another type.
var broadcastFields = []struct {
	name   string
	allows func(value string) bool
}{
	{"channel", anyValue},
	{"data", anyValue},
	// clientId would give away the publisher's session, and id belongs to the publisher's reply.
	{"clientId", noValue},
	{"id", noValue},
	{"ext", objectOrNull},
	// These belong to replies. Clients obey advice in any message, so a publisher could stop every subscriber.
	{"advice", noValue},
	{"successful", noValue},
	{"authSuccessful", noValue},
	{"error", noValue},
	// In JavaScript, a copy of the message would inherit the members of this one.
	{prototypeKey, noValue},
	{"timestamp", stringOrNull},
	{"subscription", stringOrNull},
	{"connectionType", stringOrNull},
	{"version", stringOrNull},
	{"minimumVersion", stringOrNull},
	{"supportedConnectionTypes", noValue},
}

func anyValue(string) bool           { return true }
func noValue(string) bool            { return false }
func objectOrNull(value string) bool { return strings.HasPrefix(value, "{") || value == "null" }
func stringOrNull(value string) bool { return strings.HasPrefix(value, `"`) || value == "null" }

// isBroadcastField reports whether subscribers get a member of a published message. Go's encoding/json, among others, ignores
// the case of names, and would take "Channel" for the channel although no rule has seen it.
func isBroadcastField(name, value string) bool {
	for _, f := range broadcastFields {
		if name == f.name || (len(name) >= len(f.name) && strings.EqualFold(name, f.name)) {
			return name == f.name && f.allows(value)
		}
	}
	return true
}

// AppendBroadcast appends the message in the form that subscribers get, which depends on Raw alone. The channel loses its
// trailing slash. Fields that concern only the publisher or replies are left out, and so are the protocol's fields in
// another case or of a wrong type, and [ExtUser]. All others stay as they were published.
func (m *Message) AppendBroadcast(dst []byte) []byte {
	// Do not size it by Raw: the dropped fields can be large, and the result may wait in queues.
	dst = slices.Grow(dst, len(`{"channel":"","data":,"ext":}`)+len(m.Channel)+len(m.Data)+len(m.Ext))
	dst = append(dst, '{')
	empty := len(dst)
	eachMember(string(m.Raw), nextToken(string(m.Raw), 0), func(key, value string) {
		name := unquoteJSON(key)
		if !isBroadcastField(name, value) {
			return
		}
		if name == "channel" && strings.HasSuffix(unquoteJSON(value), "/") {
			value = string(String(CleanChannel(unquoteJSON(value))))
		}
		if name == "ext" {
			value = withoutUser(value)
		}
		if len(dst) > empty {
			dst = append(dst, ',')
		}
		dst = append(dst, key...)
		dst = append(dst, ':')
		dst = append(dst, value...)
	})
	return append(dst, '}')
}

// withoutUser removes [ExtUser], in any case and however often, from an ext.
func withoutUser(ext string) string {
	isUser := func(key string) bool { return strings.EqualFold(unquoteJSON(key), ExtUser) }
	found := false
	if ext != "null" {
		eachMember(ext, 0, func(key, _ string) { found = found || isUser(key) })
	}
	if !found {
		return ext
	}
	var others []string
	eachMember(ext, 0, func(key, value string) {
		if !isUser(key) {
			others = append(others, key+":"+value)
		}
	})
	return "{" + strings.Join(others, ",") + "}"
}
