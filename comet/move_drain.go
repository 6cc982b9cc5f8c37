package comet

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// maxBusyMoves is how many of a drain's moves may be under way at once. More would only queue at the comets, and run out of time.
const maxBusyMoves = 256

// drainMoves are the moves of one [Server.Drain]. A nil *drainMoves moves nothing.
type drainMoves struct {
	mover *mover
	slots chan struct{} // holds a token for each move that is under way
}

func (m *mover) newDrainMoves() *drainMoves {
	if m == nil {
		return nil
	}
	return &drainMoves{mover: m, slots: make(chan struct{}, maxBusyMoves)}
}

// moveOrDrain begins to move a session, or else to drain it, so that its client handshakes. It waits for earlier moves, but
// only until lastTurn, which may be zero for no limit.
func (d *drainMoves) moveOrDrain(ctx context.Context, session *session, lastTurn time.Time) {
	s := session.srv
	if d == nil {
		s.drainSession(session)
		return
	}
	if !d.takeSlot(ctx, lastTurn) {
		d.mover.countStay(session, movewire.Overload)
		s.drainSession(session)
		return
	}
	s.callbacks.Go(func() {
		if !d.mover.release(ctx, session, sync.OnceFunc(func() { <-d.slots })) {
			s.drainSession(session)
		}
	})
}

func (d *drainMoves) takeSlot(ctx context.Context, lastTurn time.Time) bool {
	select {
	case d.slots <- struct{}{}:
		return true
	default:
	}
	var late <-chan time.Time
	if !lastTurn.IsZero() {
		late = time.After(time.Until(lastTurn))
	}
	select {
	case d.slots <- struct{}{}:
		return true
	case <-late:
	case <-ctx.Done():
	}
	return false
}

// awaitEnd waits until the new comets have confirmed the last moves, which they need the links for. It logs the results.
func (d *drainMoves) awaitEnd(ctx context.Context) {
	if d == nil {
		return
	}
	for d.mover.pending.Load() > 0 && sleep.For(ctx, drainPause) {
	}
	if results := d.mover.report().Departures; len(results) > 0 {
		continued := results[movewire.Continued]
		delete(results, movewire.Continued)
		d.mover.srv.log.Info("sessions moved", zap.Int64("continued", continued), zap.Any("handshakes", results))
	}
}
