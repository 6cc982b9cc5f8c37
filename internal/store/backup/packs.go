package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// findObstacleToPacks returns why the store must not get packs, or nothing.
func (l *link) findObstacleToPacks(ctx context.Context) (obstacle natslog.PacksError, err error) {
	err = l.persist(ctx, func(ctx context.Context) error {
		err := l.CheckKnowsPacks(ctx, l.conn)
		if errors.As(err, &obstacle) {
			return nil
		}
		return err
	})
	return obstacle, err
}

// checkMayHave fails if the store, or one of its comets, could not use a log with this configuration. It reports whether that log
// could take further packs there.
func (l *link) checkMayHave(ctx context.Context, cfg js.StreamConfig) (takesPacks bool, err error) {
	obstacle, err := l.findObstacleToPacks(ctx)
	if natslog.HasPacks(cfg) && obstacle != "" && obstacle != natslog.ErrForeignNATS {
		err = fmt.Errorf("these messages are packed, but %w; upgrade that first", obstacle)
	}
	return obstacle == "", err
}

// decidePacking reports whether a log is to be packed after a move. Its comets follow it, so they have to know packs too. They
// can be seen only while the log is open.
func (m move) decidePacking(ctx context.Context, old *js.StreamInfo) (packed bool, err error) {
	if packed, err = m.target.checkMayHave(ctx, old.Config); !packed || err != nil || natslog.HasPacks(old.Config) {
		return packed, err
	}
	obstacle, err := m.source.findObstacleToPacks(ctx)
	return obstacle == "" && !natslog.IsClosed(old.Config), err
}

// headerAfterMove describes a log whose further records are packs, or are not.
func headerAfterMove(info js.StreamInfo, packed bool) (header, error) {
	info.Config.Metadata = maps.Clone(info.Config.Metadata)
	err := natslog.SetPacked(&info, packed, time.Now())
	return headerOf(&info), err
}
