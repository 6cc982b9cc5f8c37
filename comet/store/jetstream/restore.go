package jetstream

import (
	"context"
	"errors"
	"fmt"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// MarkRestored makes a log that was restored from a copy of its directory safe for clients. Call it before any comet uses the log. Its
// records keep their positions, and new ones go on above all that were issued after the backup. What was published
// then is lost, so the coverage begins anew.
//
// It changes no limits, tries until ctx ends, and may be repeated. It returns the number of records.
func MarkRestored(ctx context.Context, cfg Config) (records uint64, err error) {
	s, err := New(cfg)
	if err != nil {
		return 0, err
	}
	cause := ctx.Err()
	for turn := 0; ctx.Err() == nil; turn++ {
		records, err = s.markRestored(ctx, turn)
		switch {
		case natslog.HasCode(err, js.JSErrCodeStreamNotFound):
			return 0, fmt.Errorf("%w %q", natslog.ErrNoLog, cfg.address().LogName())
		case errors.Is(err, natslog.ErrInUse):
			return 0, fmt.Errorf("%w; if you have just put a copy of its directory back, stop them, and put the copy in place again", err)
		case err == nil, errors.Is(err, natslog.ErrClock), errors.Is(err, ErrLayout):
			return records, err
		case cause == nil || ctx.Err() == nil:
			cause = err
		}
		sleep.For(ctx, redialPause)
	}
	return 0, errors.Join(cause, ctx.Err())
}

func (s *Store) markRestored(ctx context.Context, turn int) (records uint64, err error) {
	conn, err := s.dial(ctx, turn)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	err = s.updateStream(ctx, conn, func(info *js.StreamInfo) (bool, error) {
		if err := s.names.CheckUnused(conn); err != nil {
			return false, err
		}
		records = info.State.Msgs
		return true, natslog.MarkRestored(info, 0, time.Now())
	})
	return records, err
}
