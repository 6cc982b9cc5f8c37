package peer

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// UseRooms starts the script in which several users visit examples/rooms. Each step that it has passed goes to onLine.
func UseRooms(tb testing.TB, onLine func(string), args ...string) *proc.Process {
	tb.Helper()
	return browse(tb, "rooms/visit.mjs", onLine, args...)
}
