package natslog

import (
	"fmt"

	"github.com/nats-io/nats.go"
)

// Version is a release of NATS 2.
type Version struct{ minor, patch int }

var (
	// oldestSupported remembers the keys of records across a restart. 2.11.0 does not, and stores a repeated publish twice.
	oldestSupported = Version{11, 8}
	// BatchesSince is the version from which one node shares the syncs of an atomic batch.
	BatchesSince = Version{15, 0}
	// EncryptedRestoresSince is the version from which a server that encrypts its files is known to restore a backup.
	EncryptedRestoresSince = Version{14, 0}
)

func (v Version) String() string { return fmt.Sprintf("2.%d.%d", v.minor, v.patch) }

// IsOlderThan reports whether the server is known to be older than a version.
func IsOlderThan(conn *nats.Conn, wanted Version) bool {
	var v Version
	if _, err := fmt.Sscanf(conn.ConnectedServerVersion(), "2.%d.%d", &v.minor, &v.patch); err != nil {
		return false
	}
	return v.minor < wanted.minor || (v.minor == wanted.minor && v.patch < wanted.patch)
}
