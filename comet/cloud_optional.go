package comet

import (
	"context"
	"time"
)

// Cloud is released and cannot grow, so further methods are found by type assertion. Without them, a feature is silently
// off. cloud_optional_test.go has the compiler check that *oort.Cloud has its own.

// readyCloud is a [Cloud] that handshakes can wait for, until it is linked with the other comets.
type readyCloud interface{ WaitReady(ctx context.Context) }

// startingCloud is a [Cloud] whose start lasts while its peers are subscribing, which may be too long to wait for.
type startingCloud interface {
	Starting(patience time.Duration) error
	PeerProgressed(sessionID string)
}

// subscriptionCloud is a [Cloud] that is told when a peer subscribes to one of its channels.
type subscriptionCloud interface {
	PeerSubscribed(sessionID, channel string)
}

// isolationCloud is a [Cloud] that knows whether it is linked with none of the servers that it should join.
type isolationCloud interface{ Isolated() error }

// guardedCloud is a [Cloud] with servers that may have access rules of their own. Package node adds the method, since it
// knows the settings and its own policy.
type guardedCloud interface {
	// LacksRules reports whether a comet with this policy, which may be nil, is known to allow every channel.
	LacksRules(policy SecurityPolicy) bool
}
