package main

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/net/hostaddr"
)

// errMoved restarts a comet whose address has been replaced by another one.
//
// The new comet is another incarnation, without the sessions of the old one. Keeping them would
// require the other nodes to find the same incarnation at the new address. But memberlist refuses a
// node with another address ("Conflicting address") until it has forgotten the old one, after 30 s
// or more, and balancers move the clients of a silent comet away after 5 s.
var errMoved = errors.New("the comet has another address")

// homes returns the addresses that the comet has found for itself, and without which nobody reaches
// it.
func homes(set *settings) hostaddr.Watcher {
	found := set.GossipAddrWatcher()
	found.AddBound(set.Listen)
	switch {
	case !set.clouded():
		// It has no URL to announce.
	case set.url() != "":
		found.AddAdvertisedURL(set.url())
	default:
		found.AddAdvertised(set.Listen)
	}
	return found
}

// watchAddress returns errMoved when the comet's address has changed, and nil when ctx ends.
func watchAddress(ctx context.Context, found hostaddr.Watcher, log *zap.Logger) error {
	from, to := found.WaitForChange(ctx)
	if !to.IsValid() {
		return nil
	}
	log.Warn("this node's address has changed, restarting the comet", zap.Stringer("from", from), zap.Stringer("to", to))
	return errMoved
}
