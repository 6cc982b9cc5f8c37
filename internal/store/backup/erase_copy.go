package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// copyPattern is the name of the backup that an erasure keeps while it replaces a log.
const copyPattern = "halley-erasure-%s.backup"

// copyFolder is the working directory, except in tests. For a moment that backup is the only copy of the log, so it is not in the
// temporary folder, which a reboot may empty.
var copyFolder = "."

var errLateAppend = errors.New("the closed log has taken a further message, so repeat this command")

// eraseByCopy erases in a NATS whose files Halley cannot change. It closes the log, makes a backup without the selected messages, and
// restores that. The log keeps its ID and its positions. If nothing is selected, an open log stays open.
func (l *link) eraseByCopy(ctx context.Context, s Selection) (tally natslog.Tally, err error) {
	old, err := l.info(ctx)
	if err == nil {
		err = cmp.Or(l.adopt(old), l.checkIsWhole(ctx, old))
	}
	if err != nil {
		return tally, err
	}
	path, err := l.copyPath(old)
	if err != nil {
		return tally, err
	}
	if !natslog.IsClosed(old.Config) {
		if tally, err = l.countSelected(ctx, s); err != nil || tally.Messages == 0 {
			return tally, cmp.Or(err, removeBackup(path)) // A command that was killed may have left that.
		}
	}
	if err := cmp.Or(checkCanCreate(path), l.checkMayLoad(ctx, old)); err != nil {
		return tally, fmt.Errorf("%w; nothing was changed", err)
	}

	// This leaves old as the log was when its copy began.
	accept := func(now *js.StreamInfo) error {
		old = now
		return l.checkIsWhole(ctx, now)
	}
	v, err := l.vacate(ctx, accept, func() error {
		_, err := l.copyTo(ctx, accept, func(c contents) (Summary, error) { return writeFile(path, c.without(s, &tally), l.progress) })
		if err != nil {
			return err
		}
		if now, err := l.existingInfo(ctx); err != nil || now.State.LastSeq != old.State.LastSeq {
			return cmp.Or(err, errLateAppend)
		}
		return nil
	})
	ctx = context.WithoutCancel(ctx) // Stopping now would leave the store closed.
	if err != nil {
		if now, unknown := l.info(ctx); unknown == nil && stampOf(now).isOpen() {
			err = errors.Join(err, removeBackup(path))
		}
		return tally, err
	}
	if err := l.continueFrom(ctx, path, old.Config, v); err != nil {
		return tally, fmt.Errorf("%w; no message is lost, but the store may stay closed until you give comet store-restore the file %s; "+
			"delete that file afterwards", err, path)
	}
	return tally, removeBackup(path)
}

// checkIsWhole accepts an open log, and one that an erasure or a restore has closed but not yet deleted. The log may be nil.
func (l *link) checkIsWhole(ctx context.Context, info *js.StreamInfo) error {
	if info == nil {
		if _, err := l.existingInfo(ctx); !errors.Is(err, natslog.ErrRestoring) {
			return cmp.Or(err, errInterfered)
		}
	}
	switch {
	case info == nil || isUnusedCopy(info):
		return fmt.Errorf("a command was interrupted while it loaded the log; repeat it if it was a restore or a move; if it was an erasure, "+
			"give comet store-restore the file "+copyPattern+" from the folder in which it ran, delete that file, and erase again", "*")
	case stateOf(info) == natslog.Restoring:
		return nil
	case natslog.CountMissingNodes(info) > 0:
		return errNodeMissing
	}
	return natslog.CheckOpen(info.Config)
}

// copyPath differs between logs and between stores, so that no erasure removes the only copy of another log.
func (l *link) copyPath(info *js.StreamInfo) (string, error) {
	sum := sha256.Sum256(fmt.Append(nil, info.Config.Metadata[natslog.LogKey], l.address.URLs))
	return filepath.Abs(filepath.Join(copyFolder, fmt.Sprintf(copyPattern, fmt.Sprintf("%x", sum[:8]))))
}

// checkCanCreate finds a read-only folder before the log is closed.
func checkCanCreate(path string) error {
	f, err := createPartial(filepath.Dir(path), path)
	if err != nil {
		return fmt.Errorf("an erasure in your own NATS keeps a backup in the working directory: %w", err)
	}
	return cmp.Or(f.Close(), os.Remove(f.Name()))
}

// continueFrom loads the backup of a deleted log, and opens it with that log's settings. No message is missing, so it sets no mark.
func (l *link) continueFrom(ctx context.Context, path string, former js.StreamConfig, v vacancy) error {
	f, err := Open(ctx, path, l.progress)
	if err != nil {
		return err
	}
	defer f.Close()
	v.template, v.mayLoseNode = former, true
	loaded, err := l.load(ctx, f.contents, v)
	if err != nil {
		return err
	}
	cfg := loaded.Config
	cfg.MaxAge, cfg.Duplicates = former.MaxAge, former.Duplicates
	if cfg.MaxAge > 0 {
		delete(cfg.Metadata, natslog.DeferredAgeKey)
	}
	return l.open(ctx, cfg)
}

// removeBackup removes a backup and its partial files, as far as they are there.
func removeBackup(path string) (err error) {
	for _, file := range append(findPartials(path), path) {
		if _, missing := os.Lstat(file); missing == nil { // A read-only folder would refuse even to remove what it lacks.
			err = errors.Join(err, os.Remove(file))
		}
	}
	return err
}
