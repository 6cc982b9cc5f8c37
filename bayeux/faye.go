package bayeux

import (
	"slices"
	"strings"
)

// IsFaye reports whether a handshake comes from Faye's client, which offers connection types that no other has.
func IsFaye(handshake *Message) bool {
	types, _ := handshake.SupportedConnectionTypes.Strings()
	return slices.Contains(types, "in-process") || slices.Contains(types, "eventsource")
}

// FayeTakes reports whether Faye's client can take a message on a valid, clean channel. It throws on the characters that
// CometD has added to Bayeux's grammar.
func FayeTakes(channel string) bool { return !strings.ContainsAny(channel, " #*+.{}") }
