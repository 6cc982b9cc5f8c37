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

var errViewChanged = errors.New("the store was restarted or restored meanwhile")

// view says which log the stream has, and which positions its sequence numbers stand for. A sequence number from the store
// is translated only with a view that held both before the request and after the response. So a comet that was frozen
// during a restore does not give the restored log's records the positions of the former one. A view does not change.
type view struct {
	log       string
	jumpsText string
	jumps     natslog.Jumps
	leader    string
	maxPack   int
	end       uint64    // the last sequence number at that time
	asked     time.Time // when the request for it was sent
}

func (v *view) equals(other *view) bool { return v.log == other.log && v.jumpsText == other.jumpsText }

func (v *view) isFresh() bool { return natslog.IsFresh(v.asked) }

// renewView returns the view of a response, and keeps it unless a later request has been answered already.
func (s *Store) renewView(conn *nats.Conn, info *js.StreamInfo, asked time.Time) (v *view, err error) {
	cfg := info.Config
	v = &view{
		log: cfg.Metadata[natslog.LogKey], jumpsText: cfg.Metadata[natslog.JumpsKey],
		leader: natslog.LeaderName(conn, info), maxPack: natslog.MaxPack(conn, cfg), end: info.State.LastSeq, asked: asked,
	}
	if known := s.view.Load(); known != nil && known.equals(v) {
		v.jumps = known.jumps
	} else if v.jumps, err = natslog.ParseJumps(cfg); err != nil {
		return nil, err
	}
	for {
		known := s.view.Load()
		if (known != nil && known.asked.After(asked)) || s.view.CompareAndSwap(known, v) {
			return v, nil
		}
	}
}

// checkViewAt is checkView for a sequence number that NATS has confirmed. An operator can delete a log without closing it, and the
// next one then begins far above it.
func (s *Store) checkViewAt(ctx context.Context, conn *nats.Conn, v *view, sequence uint64) error {
	if sequence >= v.end+natslog.PositionMargin {
		if _, err := s.askLeader(ctx, conn); err != nil {
			return err
		}
	}
	return s.checkView(ctx, conn, v)
}

// checkView fails unless a view still holds. It rarely has to ask the store, since Run does that every second.
func (s *Store) checkView(ctx context.Context, conn *nats.Conn, v *view) error {
	now := s.view.Load()
	if !now.isFresh() {
		info, err := s.askLeader(ctx, conn)
		if err != nil {
			return err
		}
		now = info.view
	}
	if !now.equals(v) {
		return errViewChanged
	}
	return nil
}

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
