package bayeux

import "slices"

// IsFaye reports whether a handshake comes from Faye's client, which offers connection types that no other has.
func IsFaye(handshake *Message) bool {
	types, _ := handshake.SupportedConnectionTypes.Strings()
	return slices.Contains(types, "in-process") || slices.Contains(types, "eventsource")
}
