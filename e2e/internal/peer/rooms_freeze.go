package peer

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// FreezeRooms starts the script that uses examples/rooms while its store hangs. Each step that it has passed goes to onLine.
func FreezeRooms(tb testing.TB, onLine func(string), args ...string) *proc.Process {
	tb.Helper()
	return browse(tb, "rooms/freeze.mjs", onLine, args...)
}
