package backup

import (
	"cmp"
	"context"
	"errors"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// An erasure of release 0.11.0 saved the log in the guard, deleted the log, and loaded it again. If that was interrupted, the guard
// may have the only copy, which only that release can read.

// erasingKey marks a log that such an erasure has closed or loaded.
const erasingKey = natslog.KeyPrefix + "erasing"

var errErasing = errors.New("an erasure of release 0.11.0 was interrupted; repeat comet store-erase with that release, which opens the log, and then with this one")

// checkNoErasure keeps a command from taking what such an erasure has left for the rest of a restore. The log may be nil.
func (l *link) checkNoErasure(ctx context.Context, info *js.StreamInfo) error {
	if info != nil && !natslog.IsClosed(info.Config) {
		return nil
	} else if info != nil && info.Config.Metadata[erasingKey] != "" {
		return errErasing
	}
	guard, err := l.findGuard(ctx)
	if guard != nil && guard.Config.MaxBytes > helperBytes { // Its number of messages could be that of a follower that lags.
		return errErasing
	}
	return err
}

// prepareErasure fails like checkNoErasure. Beside an open log, it deletes the copy that a killed erasure or restore may have left in
// the helper stream.
func (l *link) prepareErasure(ctx context.Context) error {
	info, err := l.info(ctx)
	if err == nil {
		err = cmp.Or(l.adopt(info), l.checkNoErasure(ctx, info))
	}
	if err != nil || !stampOf(info).isOpen() {
		return err
	}
	return l.delete(ctx, l.helperStream())
}
