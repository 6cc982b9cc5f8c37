package oort

import (
	"context"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster"
)

// Comet and Members are released and cannot grow, so further methods are found by type assertion. Without them, a feature
// is silently off. optional_test.go has the compiler check that *comet.Server and *cluster.Cluster have them all.

// sendingComet is what components need of a [Comet].
type sendingComet interface {
	SendToPeers(channel string, data bayeux.RawJSON, sessionID string) (copies int)
}

// queueingComet is what [Cloud.HasRoom] needs of a [Comet].
type queueingComet interface {
	PeerHasRoom(sessionID string, bytes int) bool
}

// senderComet is what a message needs of a [Comet] to keep its sender.
type senderComet interface {
	DeliverFrom(sender string, m *bayeux.Message)
}

// originComet is a [Comet] that has to know from which comet each message has come, by its Oort ID. Only package node has one.
type originComet interface {
	DeliverVia(origin, sender string, m *bayeux.Message)
}

// standingComet is what stepping back needs of a [Comet].
type standingComet interface {
	StepBack(ctx context.Context, why func() string)
}

// storeComet is what durable channels need of a [Comet].
type storeComet interface {
	StoreReport() bayeux.RawJSON
	StoreReachedOnlyBy() (urls []string)
}

// standingMembers is what stepping back needs of [Members].
type standingMembers interface {
	View() *cluster.View
	SetStanding(standing cluster.Standing, links, inbound int)
}

// syncedMembers is what [Cloud.WaitReady] needs of [Members] to wait for the first complete view.
type syncedMembers interface {
	Synced() <-chan struct{}
}
