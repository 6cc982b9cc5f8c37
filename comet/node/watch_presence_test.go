package node_test

import "testing"

// Presence is never told of a watcher, so the watch would stay empty, as if nobody were there.
func TestWatchOfAPresenceListIsRefused(t *testing.T) {
	withOperator(t, func(a *application) {
		a.asOperator(a.watch().subscribe("/presence/rooms/1"), `"error":"403:`)
	})
}
