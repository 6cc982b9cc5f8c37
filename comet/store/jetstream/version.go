package jetstream

import (
	"fmt"

	"github.com/nats-io/nats.go"
)

// natsVersion is a release of NATS 2.
type natsVersion struct{ minor, patch int }

var (
	// oldestSupported remembers the keys of records across a restart. 2.11.0 does not, and stores a repeated publish twice.
	oldestSupported = natsVersion{11, 8}
	// batchesSince is the version from which one node shares the syncs of an atomic batch.
	batchesSince = natsVersion{15, 0}
)

func (v natsVersion) String() string { return fmt.Sprintf("2.%d.%d", v.minor, v.patch) }

// isOlderThan reports whether the server is known to be older than a version.
func isOlderThan(conn *nats.Conn, wanted natsVersion) bool {
	var v natsVersion
	if _, err := fmt.Sscanf(conn.ConnectedServerVersion(), "2.%d.%d", &v.minor, &v.patch); err != nil {
		return false
	}
	return v.minor < wanted.minor || (v.minor == wanted.minor && v.patch < wanted.patch)
}
