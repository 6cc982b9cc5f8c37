package comet

import (
	"runtime"
	"testing"
)

// A broadcast to thousands of clients keeps their flusher busy for milliseconds.
func TestLinkDoesNotQueueBehindClients(t *testing.T) {
	t.Parallel()
	f, _ := startCloud(t, nil)
	link, release := f.counting(), make(chan struct{})
	defer close(release)
	for range 64 * runtime.GOMAXPROCS(0) {
		f.flusher.Schedule(logTask(func() { <-release }))
	}
	if err := f.channel("/b").Publish(nil, 1); err != nil {
		t.Fatal(err)
	}
	link.hears(1, 1)
}
