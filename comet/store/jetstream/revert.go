package jetstream

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/comet/store"
)

// positionMargin is how far new positions stay above the highest that this comet has seen. Other comets may have seen more.
const positionMargin = 1_000_000

var errReverted = errors.New("the store has reverted to an older state, and is not marked as restored yet")

// noteIssued remembers that the store has issued a position. A log that ends below it later has reverted.
func (s *Store) noteIssued(position uint64) {
	for {
		known := s.highest.Load()
		if position <= known || s.highest.CompareAndSwap(known, position) {
			return
		}
	}
}

// markReverted does what [MarkRestored] does, for a log that ends below formerEnd. Without the mark, new records would get
// positions that clients have passed already.
func (s *Store) markReverted(ctx context.Context, conn *nats.Conn, reverted store.Span, formerEnd uint64) error {
	isMarkedByOther := false
	err := s.updateStream(ctx, conn, func(info *js.StreamInfo) (bool, error) {
		if isMarkedByOther = info.Config.Metadata[logKey] != reverted.Log; isMarkedByOther {
			return false, nil
		}
		// Nobody is there to correct a clock, so one that is behind must not prevent the mark.
		now := max(time.Now().UnixMicro(), info.State.LastTime.UnixMicro()+1, int64(formerEnd+positionMargin))
		return true, addPositionJump(info, time.UnixMicro(now))
	})
	if err == nil && !isMarkedByOther {
		s.logger.Warn("store has reverted to an older state; marked it as restored, so that clients are told of a gap",
			zap.Uint64("end", reverted.End), zap.Uint64("formerEnd", formerEnd))
	}
	return err
}
