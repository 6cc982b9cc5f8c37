package jetstream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/natslog"
)

var _ store.Shared = (*Store)(nil)

// updateStream reads the stream's configuration, and writes it back if change says that it has changed it. Another comet may
// overwrite that, so comets keep checking what they have written.
func (s *Store) updateStream(ctx context.Context, conn *nats.Conn, change func(*js.StreamInfo) (bool, error)) error {
	info, err := s.streamInfo(ctx, conn)
	if err != nil {
		return err
	}
	changed, err := change(info.StreamInfo)
	if err != nil || !changed {
		return err
	}
	if !info.view.isFresh() { // the update could give a restored log the configuration of the former one
		return errViewChanged
	}
	err = s.callStreamAPI(ctx, conn, "UPDATE", info.Config, &struct{}{})
	// Replicas agree on an update in their Raft log, but a single node that responds too late may not have saved it.
	inDoubt := info.Config.Replicas == 1 && errors.Is(err, context.DeadlineExceeded)
	if inDoubt || natslog.HasCode(err, codeUpdateFailed) {
		s.updateFailed.Store(true)
	}
	return err
}

// maxLateRepeats is how many repetitions of an update in a row may be answered too late. A full disk fails at once, so such
// a disk is only slow: it saves each of them, and appends wait meanwhile.
const maxLateRepeats = 3

// repeatFailedUpdate writes the stream's configuration again after an update has failed, as on a full disk. NATS reports
// the new configuration from then on, although it has neither saved nor applied it, so no comparison shows what is missing.
func (s *Store) repeatFailedUpdate(ctx context.Context, conn *nats.Conn) {
	if !s.updateFailed.Swap(false) {
		return
	}
	sent := false
	err := s.updateStream(ctx, conn, func(*js.StreamInfo) (bool, error) {
		sent = true
		return true, nil
	})
	if sent && errors.Is(err, context.DeadlineExceeded) {
		s.lateRepeats++
	} else if sent {
		s.lateRepeats = 0
	}
	switch {
	case s.lateRepeats == maxLateRepeats:
		s.lateRepeats = 0
		s.updateFailed.Store(false)
	case err != nil:
		s.updateFailed.Store(true)
	default:
		s.logger.Info("store has saved its configuration after a failed update")
	}
}

// Declare implements [store.Store].
func (s *Store) Declare(ctx context.Context, patterns []string) (store.Coverage, error) {
	return s.AmendCoverage(ctx, func(old store.Coverage, span store.Span) store.Coverage { return old.With(patterns, span.End) })
}

// AmendCoverage implements [store.Shared].
func (s *Store) AmendCoverage(ctx context.Context, amend func(store.Coverage, store.Span) store.Coverage) (store.Coverage, error) {
	return retry(ctx, s, func(conn *nats.Conn) (next store.Coverage, err error) {
		err = s.updateStream(ctx, conn, func(info *js.StreamInfo) (bool, error) {
			var old store.Coverage
			if err := json.Unmarshal([]byte(info.Config.Metadata[natslog.CoverageKey]), &old); err != nil {
				return false, fmt.Errorf("%w: %s of the stream %s: %v", ErrLayout, natslog.CoverageKey, s.names.Stream, err)
			}
			all, _ := natslog.ParseJumps(info.Config) // streamInfo has checked them
			next = amend(maps.Clone(old), all.Span(info))
			text, err := json.Marshal(next)
			info.Config.Metadata[natslog.CoverageKey] = string(text)
			return !maps.Equal(old, next), err
		})
		return next, err
	})
}
