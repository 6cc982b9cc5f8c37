package node_test

import (
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Presence is never told of a watcher, so the watch would stay empty, as if nobody were there.
func TestWatchOfAPresenceListIsRefused(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithAPI(t)
		a.asOperator(a.watch().subscribe("/presence/rooms/1"), `"error":"403:`)
	})
}
