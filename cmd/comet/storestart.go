package main

import (
	"time"

	"github.com/halleycomet/halley/internal/program/sdnotify"
)

const (
	// storeAloneWait is how long a node looks for the others before it counts as the first to start.
	storeAloneWait = 5 * time.Second
	// storeStartWait is below the 90 s after which systemd would kill a node that is still catching up.
	storeStartWait = time.Minute
)

// checkStoreStart has a node count as started once it is healthy, so that a rolling restart keeps a majority. The wait
// is limited, because the other nodes may be started only after this one.
func checkStoreStart(checkHealth func() error, alone func() bool) sdnotify.Check {
	began := time.Now()
	aloneSince := began
	return func() (bool, error) {
		if !alone() {
			aloneSince = time.Now()
		}
		err := checkHealth()
		return err == nil || time.Since(aloneSince) >= storeAloneWait || time.Since(began) >= storeStartWait, err
	}
}
