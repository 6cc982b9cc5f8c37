package peer

import (
	"slices"
	"strings"
	"time"
)

// FayeRetry is how long Faye's client waits by default before it sends a message again.
const FayeRetry = 5 * time.Second

// ClosedItself reports whether the last of a client's events is Faye's report of a WebSocket that it closed
// by itself. Faye does that when it is told to handshake again. If the handshake's answer overtakes the close,
// Faye writes its subscribe into the closing socket, and sends it again after [FayeRetry]. This happens with
// any server, Faye's own included.
func ClosedItself(events []Event) bool {
	steps := slices.DeleteFunc(slices.Clone(events), func(e Event) bool {
		return e.Event != "broken" && e.Event != "handshake" && e.Event != "subscribed"
	})
	if len(steps) < 3 || events[len(events)-1].Event != "broken" {
		return false
	}
	told, again, down := steps[len(steps)-3], steps[len(steps)-2], steps[len(steps)-1]
	return told.Event == "broken" && strings.HasPrefix(told.Error, "402:") &&
		again.Event == "handshake" && again.OK && down.Error == "transport down" && down.Transport == WebSocket
}
