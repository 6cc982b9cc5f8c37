package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// Restore puts a backup into a store, and marks the log as restored. Comets may be running. A log with messages goes only if
// replace is set. If the store has no room to try the file beside that log, the log is first saved beside the file, under the
// name that is returned.
func Restore(ctx context.Context, f *File, to natslog.Address, replace bool, progress Progress) (saved string, err error) {
	l, err := connect(ctx, to, progress)
	if err != nil {
		return "", err
	}
	defer l.close()
	hasMessages := func(old *js.StreamInfo) bool { return old != nil && old.State.Msgs > 0 && !isUnusedCopy(old) }
	accept := func(old *js.StreamInfo) error {
		if hasMessages(old) && !replace {
			return fmt.Errorf("the store has %d messages, which only --replace deletes", old.State.Msgs)
		}
		return nil
	}
	old, err := l.prepareLoad(ctx, rand.Text(), accept)
	if err == nil && hasMessages(old) {
		err = explain("trying the file beside the store's log", l.tryLoad(ctx, f.contents, old.Config))
	}
	mustSave := hasMessages(old) && isFull(err)
	if err != nil && !mustSave {
		return "", fmt.Errorf("%w; nothing was changed", err)
	}
	v, err := l.vacate(ctx, accept, func() error {
		if !mustSave {
			return nil
		}
		path := f.file.Name() + time.Now().UTC().Format(".replaced-20060102-150405")
		if _, err := l.save(ctx, path, accept); err != nil {
			return fmt.Errorf("the store has no room for both logs, and saving its own has failed: %w", err)
		}
		saved = path
		return nil
	})
	if err != nil {
		return saved, err
	}
	if err = l.restore(ctx, f.contents, v); err == nil {
		return saved, nil
	}
	if saved != "" && ctx.Err() == nil && l.putBack(ctx, saved, v) == nil {
		return saved, fmt.Errorf("%w; the store has its former messages again, and so has %s", err, saved)
	} else if saved != "" {
		err = fmt.Errorf("%w; the store's former messages are in %s", err, saved)
	}
	return saved, fmt.Errorf("%w; the store stays closed until a restore succeeds", err)
}

func (l *link) restore(ctx context.Context, c contents, v vacancy) error {
	info, err := l.load(ctx, c, v)
	if err != nil {
		return err
	}
	return l.markAndOpen(ctx, info, v.issued)
}

func (l *link) markAndOpen(ctx context.Context, info *js.StreamInfo, issued uint64) error {
	if err := natslog.MarkRestored(info, issued, time.Now()); err != nil {
		return err
	}
	delete(info.Config.Metadata, natslog.WishesKey) // the comets of that time may be gone
	if info.Config.MaxAge == 0 {
		info.Config.Duplicates = natslog.DuplicateWindow
	}
	return l.open(ctx, info.Config)
}

// putBack restores the log that was saved, after the file has not fitted.
func (l *link) putBack(ctx context.Context, path string, v vacancy) error {
	f, err := Open(ctx, path, l.progress)
	if err != nil {
		return err
	}
	defer f.Close()
	onlyUnusedCopy := func(info *js.StreamInfo) error {
		if !isUnusedCopy(info) {
			return errInterfered
		}
		return nil
	}
	if _, err := l.vacate(ctx, onlyUnusedCopy, func() error { return nil }); err != nil {
		return err
	}
	return l.restore(ctx, f.contents, v)
}

// Reopen opens a store that a restore or a move has left closed, and returns the number of its messages. Its log may have gone
// on elsewhere, so it is marked as restored. If the restore had deleted the log, comets begin an empty one. Either can lose
// messages, so without force there is only an error that says what to do.
func Reopen(ctx context.Context, address natslog.Address, force bool, progress Progress) (messages uint64, err error) {
	l, err := connect(ctx, address, progress)
	if err != nil {
		return 0, err
	}
	defer l.close()
	if force {
		if err := l.claimFor(ctx, rand.Text()); err != nil {
			return 0, err
		}
	}
	info, err := l.existingInfo(ctx)
	if err == nil && natslog.IsClosed(info.Config) {
		err = natslog.CheckOpen(info.Config)
	}
	switch _, isClosed := errors.AsType[natslog.ClosedError](err); {
	case !isClosed:
		return 0, cmp.Or(err, errInterfered)
	case !force && errors.Is(err, natslog.ErrMoved):
		return 0, fmt.Errorf("%w; bring it back with comet store-move, or if that store is gone, add --replace to give up its newer messages", err)
	case !force:
		return 0, fmt.Errorf("%w; repeat that command, or add --replace to open the store as it is", err)
	case info != nil && natslog.CheckLeader(info) != nil: // a follower may not have all of a copy yet
		return 0, fmt.Errorf("%w; try again, or restore a backup", natslog.CheckLeader(info))
	case info == nil || (isUnusedCopy(info) && info.State.Msgs == 0): // a cluster may have the rest of an upload
		if err := l.delete(ctx, l.Stream); err != nil {
			return 0, err
		}
		return 0, l.delete(ctx, l.helperStream())
	}
	sleep.For(ctx, natslog.ClosedTime) // the log may only just have been closed
	return info.State.Msgs, l.markAndOpen(ctx, info, 0)
}
