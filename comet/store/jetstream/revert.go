package jetstream

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/natslog"
)

var errReverted = errors.New("the store has reverted to an older state, and is not marked as restored yet")

// noteIssued remembers that the store has issued a position. A log that lacks it later has reverted.
func (s *Store) noteIssued(position uint64) {
	for {
		known := s.highest.Load()
		if position <= known || s.highest.CompareAndSwap(known, position) {
			return
		}
	}
}

// markReverted does what comet store-restore does, for a log that lacks the position formerEnd. Without the mark, clients
// would not be told of the lost records, and new ones could get positions that clients have passed already.
func (s *Store) markReverted(ctx context.Context, conn *nats.Conn, reverted store.Span, formerEnd uint64) error {
	isMarkedByOther := false
	err := s.updateStream(ctx, conn, func(info *js.StreamInfo) (bool, error) {
		if isMarkedByOther = info.Config.Metadata[natslog.LogKey] != reverted.Log; isMarkedByOther {
			return false, nil
		}
		return true, natslog.MarkReverted(info, formerEnd, time.Now())
	})
	if err == nil && !isMarkedByOther {
		s.logger.Warn("store has reverted to an older state; marked it as restored, so that clients are told of a gap",
			zap.Uint64("end", reverted.End), zap.Uint64("formerEnd", formerEnd))
	}
	return err
}
