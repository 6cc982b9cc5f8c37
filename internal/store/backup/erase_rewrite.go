package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// erasingKey marks a log that an erasure has closed or loaded. It has the limit on age that the log is to be opened with.
const erasingKey = natslog.KeyPrefix + "erasing"

// usualSettleTime is how long appends usually still arrive after a log was closed. The copy begins then, and is checked after settleTime.
const usualSettleTime = 100 * time.Millisecond

var (
	errLateAppend = errors.New("the closed log has taken a further message")
	errErasing    = errors.New("an erasure is running or was interrupted, so repeat comet store-erase")
)

// rewrite replaces the log by a copy without the selected messages, which keeps its ID and its positions. It returns their number.
func (l *link) rewrite(ctx context.Context, s Selection) (erased uint64, err error) {
	for attempt := 1; ; attempt++ {
		info, err := l.existingInfo(ctx)
		if err == nil {
			err = l.noteErasure(info)
		}
		if err == nil {
			err = l.checkMayLoad(ctx, info)
		}
		if err != nil {
			return 0, fmt.Errorf("%w; nothing was changed", err)
		}
		saved, nodes, err := l.closeAndSave(ctx, info, s)
		if err == nil {
			return saved.Erased, l.replaceLog(context.WithoutCancel(ctx), saved, nodes) // Stopping now would leave the store closed.
		} else if errors.Is(err, errInterfered) && !l.hasClosed(context.WithoutCancel(ctx)) {
			return 0, err
		}
		if stillClosed := l.reopen(context.WithoutCancel(ctx)); stillClosed != nil {
			return 0, fmt.Errorf("%w; the store may still be closed, so repeat this command (%v)", err, stillClosed)
		} else if mayPass := errors.Is(err, errLateAppend) || errors.Is(err, errOvertaken); !mayPass || attempt == maxSaves {
			return 0, fmt.Errorf("%w; nothing was changed", err)
		}
	}
}

// closeAndSave saves what is to remain of an open log in the guard, and closes the log when it has saved most of that. It returns
// the nodes that have responded.
func (l *link) closeAndSave(ctx context.Context, open *js.StreamInfo, s Selection) (saved savedLog, nodes []*js.PeerInfo, err error) {
	l.hasAdopted = false // An earlier attempt may have changed the log, and noteErasure accepts only one that is open.
	if err := l.adopt(open); err != nil {
		return saved, nil, err
	}
	if _, err := l.createHelper(ctx, []string{l.savingSubject()}, open.Config.Replicas); err != nil {
		return saved, nil, err
	}
	early, copied := l.contents(ctx, open), uint64(0)
	if err := l.savePart(ctx, &saved, l.savingSubject(), early, s); err == nil {
		copied = early.Last
	} else if !errors.Is(err, errOvertaken) { // A full log drops nothing for its size while it is closed, so all of it can be copied then.
		return saved, nil, err
	}

	l.progress("closing the store", 0, 0)
	if _, err := l.closeAndGuard(ctx, l.noteErasure, new(int)); err != nil {
		return saved, nil, err
	}
	closed := time.Now()
	if nodes, err = l.awaitNodes(ctx, false); err != nil {
		return saved, nil, err
	}
	sleep.For(ctx, usualSettleTime-time.Since(closed))
	old, err := l.existingInfo(ctx)
	if err != nil {
		return saved, nil, err
	}
	if err := cmp.Or(early.checkIsStill(old), l.checkWroteGuard(ctx, saved.chunks)); err != nil {
		return saved, nil, err
	}
	saved.Config = old.Config
	saved.Config.Metadata = nil
	l.progress("copying the last messages", 0, 0)
	if err := l.savePart(ctx, &saved, l.guardSubjects()[0], l.contentsAfter(ctx, old, copied), s); err != nil {
		return saved, nil, err
	}
	sleep.For(ctx, settleTime-time.Since(closed))
	if now, err := l.existingInfo(ctx); err != nil || now.State.LastSeq != old.State.LastSeq {
		return saved, nil, cmp.Or(err, errLateAppend)
	}
	return saved, nodes, l.completeSaved(ctx, saved)
}

// noteErasure prepares the link to close a log for an erasure. It fails if another command has closed that, or if a node is missing.
func (l *link) noteErasure(old *js.StreamInfo) error {
	const overhead = 1 << 20
	l.erasedMaxAge, l.guardBytes = old.Config.MaxAge.String(), max(l.guardBytes, int64(old.State.Bytes+old.State.Bytes/8)+overhead)
	if old.Config.Metadata[closerKey] == l.id {
		return nil
	} else if natslog.CountMissingNodes(old) > 0 {
		return errNodeMissing
	}
	return natslog.CheckOpen(old.Config)
}

// hasClosed reports whether the log is one that this link has closed.
func (l *link) hasClosed(ctx context.Context) bool {
	info, err := l.info(ctx)
	return err == nil && stampOf(info).closer == l.id
}

// replaceLog deletes the log, loads the saved one, and opens that. It may be repeated until the guard is deleted.
func (l *link) replaceLog(ctx context.Context, saved savedLog, nodes []*js.PeerInfo) error {
	l.erasedMaxAge = saved.Config.MaxAge.String()
	c, err := l.savedContents(ctx, saved)
	if err == nil {
		err = l.delete(ctx, l.Stream)
	}
	if err == nil {
		_, err = l.load(ctx, c, vacancy{template: saved.Config, nodes: nodes, mayLoseNode: true})
	}
	if err == nil {
		err = l.reopen(ctx)
	}
	if err != nil && !errors.Is(err, errInterfered) {
		return fmt.Errorf("%w; no message is lost, but the store stays closed until this command succeeds, so repeat it", err)
	}
	return err
}

// reopen opens a whole log that an erasure has closed or loaded, with the limits that it had. Beside an open log, it deletes the
// backup that was begun. It leaves any other log alone.
func (l *link) reopen(ctx context.Context) error {
	info, err := l.info(ctx)
	if err == nil && stampOf(info).isOpen() {
		return l.delete(ctx, l.helperStream())
	} else if err != nil || !isInErasure(info) {
		return err
	}
	cfg := info.Config
	cfg.Metadata = maps.Clone(cfg.Metadata)
	if cfg.MaxAge, err = time.ParseDuration(cfg.Metadata[erasingKey]); cfg.MaxAge > 0 {
		delete(cfg.Metadata, natslog.DeferredAgeKey)
	}
	cfg.Duplicates = min(natslog.DuplicateWindow, cmp.Or(cfg.MaxAge, natslog.DuplicateWindow))
	if err != nil {
		return err
	}
	return l.open(ctx, cfg)
}

func isInErasure(info *js.StreamInfo) bool {
	return info != nil && info.Config.Metadata[erasingKey] != ""
}

// finishErasure opens a log that an interrupted erasure has left closed. It returns how many messages that has erased, if it knows.
func (l *link) finishErasure(ctx context.Context) (erased uint64, err error) {
	info, err := l.info(ctx)
	if err == nil {
		err = l.adopt(info)
	}
	if err != nil {
		return 0, err
	}
	if info != nil && !natslog.IsClosed(info.Config) {
		return 0, l.delete(ctx, l.helperStream()) // A command that was killed may have left a copy there.
	}
	saved, isComplete, err := l.findSaved(ctx)
	if err != nil {
		return 0, err
	} else if !isComplete {
		return 0, l.reopen(ctx)
	}
	l.outwaitUpload(ctx, saved.Config.Replicas)
	nodes, err := l.awaitNodes(ctx, true)
	if err != nil {
		return 0, err
	}
	return saved.Erased, l.replaceLog(context.WithoutCancel(ctx), saved, nodes)
}

// checkNoErasure keeps other commands from taking what an erasure has left for the rest of a restore. The log may be nil.
func (l *link) checkNoErasure(ctx context.Context, info *js.StreamInfo) error {
	if info != nil && !natslog.IsClosed(info.Config) {
		return nil
	}
	_, isSaved, err := l.findSaved(ctx)
	if isSaved || isInErasure(info) {
		return errErasing
	}
	return err
}
