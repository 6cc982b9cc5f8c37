package jetstream

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
)

// packedKeys are the keys in the last packs of a log that has just been moved or restored into somebody else's NATS. That server
// does not look into packs, and would store a repeat again. They do not change.
type packedKeys struct {
	natslog.Keys
	view  *view
	until time.Time // when none of them counts any more
}

// learnPackedKeys reads the keys once for each view, and drops them when they have expired.
func (a *recordAppender) learnPackedKeys(ctx context.Context, conn *nats.Conn, info streamState) error {
	known, next := a.packedKeys.Load(), &packedKeys{view: info.view, until: time.Now().Add(natslog.DuplicateWindow)}
	switch all := info.view.jumps; {
	case known != nil && known.view.equals(info.view) && time.Now().Before(known.until):
		return nil
	case all.HasPacks() && !all.TakesPacks():
		if err := a.names.ReadKeys(ctx, conn, info.StreamInfo, &next.Keys, all.LastPack(), answerTimeout); err != nil {
			return err
		}
	}
	a.packedKeys.Store(next)
	return nil
}

// findPacked returns the positions of the first entries, as far as the packs have their keys.
func (a *recordAppender) findPacked(entries []store.Entry) (positions []uint64) {
	known := a.packedKeys.Load()
	if known.Through() == 0 || !known.view.equals(a.view.Load()) {
		return nil
	}
	for _, e := range entries {
		place := known.Find(pack.KeyOf(e.Key))
		if place == 0 {
			break
		}
		positions = append(positions, known.view.jumps.PositionAt(place))
	}
	return positions
}
