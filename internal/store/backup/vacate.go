package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// vacancy is a store that has no log, and in which comets cannot create one.
type vacancy struct {
	template js.StreamConfig // for the next log, with the replicas, placement and compression of the former one
	issued   uint64          // the highest position of the former log
	nodes    []*js.PeerInfo  // those that have responded
	// mayLoseNode is set if the load has no log to fall back on, and so must succeed with a majority of the nodes.
	mayLoseNode bool
}

// vacate closes and deletes the log, if there is one. Before it closes the log, and again when that no longer changes, it asks
// accept. After that it calls beforeDelete. If one of these fails, the log is as it was.
func (l *link) vacate(ctx context.Context, accept func(*js.StreamInfo) error, beforeDelete func() error) (v vacancy, err error) {
	l.progress("closing the store", 0, 0)
	earlierGuard, err := l.findGuard(ctx)
	if err != nil {
		return v, err
	} else if earlierGuard != nil {
		l.outwaitUpload(ctx, earlierGuard.Config.Replicas)
	}
	v.template = l.NewStream(0)
	wasOpen, err := l.closeAndGuard(ctx, accept, &v.template.Replicas)
	var old *js.StreamInfo
	if err == nil {
		old, v.nodes, err = l.awaitSettled(ctx, wasOpen != nil, earlierGuard != nil)
	}
	if err == nil && old != nil {
		if err = accept(old); err == nil {
			err = beforeDelete()
		}
	}
	if errors.Is(err, errInterfered) {
		return v, err
	}
	// A cluster may say that it has no log, and yet have the rest of an upload.
	uninterrupted := context.WithoutCancel(ctx)
	if err = cmp.Or(err, ctx.Err()); err == nil && (old != nil || earlierGuard != nil) {
		if err = l.delete(uninterrupted, l.Stream); errors.Is(err, errInterfered) {
			return v, err
		} else if err != nil && !errors.Is(err, nats.ErrPermissionViolation) {
			return v, fmt.Errorf("deleting the log: %w; the store stays closed until this command succeeds", err)
		}
	}
	switch {
	case err != nil && wasOpen != nil:
		if stillClosed := l.open(uninterrupted, wasOpen.Config); stillClosed != nil {
			return v, fmt.Errorf("%w; the log is whole, but opening it again has failed (%v)", err, stillClosed)
		}
		return v, fmt.Errorf("%w; the log is as it was", err)
	case err != nil && earlierGuard == nil:
		_ = l.delete(uninterrupted, l.helperStream()) // if that fails too, a repeated command takes the guard over
		return v, err
	case err != nil || old == nil:
		return v, err
	}
	all, _ := natslog.ParseJumps(old.Config)
	v.issued, v.template.Placement, v.template.Compression = all.Span(old).End, old.Config.Placement, old.Config.Compression
	// The log is gone for two of the checks in which a node looks at its files, so that the node forgets it.
	sleep.For(ctx, natslog.ClosedTime-settleTime)
	if wasOpen == nil {
		sleep.For(ctx, settleTime) // a command that was killed may only just have closed it
	}
	return v, nil
}

// closeAndGuard closes the log if it is open, and then returns it as it was, also with an error. It sets the number of replicas
// for the next log.
func (l *link) closeAndGuard(ctx context.Context, accept func(*js.StreamInfo) error, replicas *int) (wasOpen *js.StreamInfo, err error) {
	for attempt := 1; ; attempt++ {
		old, err := l.info(ctx)
		if err == nil {
			err = l.adopt(old)
		}
		wanted := 0
		if err == nil && old != nil {
			wanted, err = old.Config.Replicas, accept(old)
		}
		if err == nil && old != nil && !natslog.IsClosed(old.Config) {
			wasOpen, err = old, l.update(ctx, l.closed(old.Config, natslog.Restoring))
		}
		if err != nil {
			return wasOpen, err
		}
		guarded, err := l.addGuard(ctx, wanted)
		*replicas = cmp.Or(wanted, guarded)
		if !isOpenedAgain(err) || attempt == maxClosings {
			return wasOpen, err
		}
	}
}

// awaitSettled returns the closed log when it no longer changes, and the nodes respond. A log is deleted only while all of them
// do. If an earlier command has done that already, a majority is enough.
func (l *link) awaitSettled(ctx context.Context, wasOpen, isRepeat bool) (old *js.StreamInfo, nodes []*js.PeerInfo, err error) {
	if wasOpen {
		sleep.For(ctx, settleTime)
	}
	if old, err = l.info(ctx); err != nil {
		return nil, nil, err
	} else if !l.mayChange(stampOf(old)) {
		return nil, nil, errInterfered
	}
	isGone := isRepeat && (old == nil || isUnusedCopy(old))
	nodes, err = l.awaitNodes(ctx, isGone)
	return old, nodes, err
}
