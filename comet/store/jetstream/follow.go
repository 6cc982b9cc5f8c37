package jetstream

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// quietTime is how long a follower waits for a message before it asks whether it has missed the last ones.
const quietTime = 500 * time.Millisecond

// Follow implements [store.Store]. It also returns [store.ErrExpired] for a position beyond the end of the log, or from
// before the restore of a backup.
func (s *Store) Follow(ctx context.Context, after uint64, deliver func(store.Record)) error {
	f := follower{store: s, position: after, deliver: deliver}
	for ctx.Err() == nil {
		if conn, err := s.connection(); err == nil {
			if err := f.follow(ctx, conn); errors.Is(err, store.ErrExpired) {
				return err
			}
		}
		sleep.For(ctx, retryPause)
	}
	return ctx.Err()
}

// follower is one call of Follow.
type follower struct {
	store   *Store
	deliver func(store.Record)

	view     *view  // nil until the store has answered
	position uint64 // what has been delivered
}

// follow delivers records until something fails.
func (f *follower) follow(ctx context.Context, conn *nats.Conn) error {
	live, err := conn.SubscribeSync(f.store.names.Live + ">")
	if err != nil {
		return err
	}
	defer natslog.UnsubscribeOnDone(ctx, live)()
	if err := live.SetPendingLimits(natslog.BufferedRecords, bufferedBytes); err != nil {
		return err
	}
	for {
		if err := f.catchUp(ctx, conn); err != nil {
			return err
		}
		if err := f.followLive(ctx, conn, live); err != nil && !errors.Is(err, nats.ErrTimeout) && !errors.Is(err, nats.ErrSlowConsumer) {
			return err
		}
	}
}

// followLive delivers republished records until there is a hole or an error.
func (f *follower) followLive(ctx context.Context, conn *nats.Conn, live *nats.Subscription) error {
	for ctx.Err() == nil {
		raw, err := live.NextMsg(quietTime)
		if err != nil {
			return err
		}
		m, err := natslog.ParseMessage(raw)
		next := f.view.jumps.SequenceAt(f.position) + 1
		if err != nil || m.Sequence > next {
			return err
		}
		if err := f.store.checkView(ctx, conn, f.view); err != nil {
			return err
		}
		if m.Sequence == next {
			f.pass(ctx, f.store.decodeRecords(f.view.jumps, m), f.view.jumps.PositionOf(next))
		}
	}
	return ctx.Err()
}

// pass delivers the messages that are new, until ctx ends. They are all that the log has up to a position.
func (f *follower) pass(ctx context.Context, messages iter.Seq[store.Record], through uint64) {
	f.store.noteIssued(through)
	for r := range messages {
		if ctx.Err() != nil {
			return
		} else if r.Position > f.position {
			f.position = r.Position
			f.deliver(r)
		}
	}
	f.position = through
}

// catchUp delivers the records up to the present end of the log.
func (f *follower) catchUp(ctx context.Context, conn *nats.Conn) error {
	info, err := f.store.streamInfo(ctx, conn)
	if err != nil {
		return err
	}
	span, all := natslog.SequenceSpan(info.StreamInfo), info.view.jumps
	at, err := all.SequenceOf(f.position)
	isReplaced := (f.view != nil && f.view.log != span.Log) || all.HasMarkAbove(f.position)
	end := all.PositionAfter(span.End)
	if err != nil || isReplaced || at < span.Start || f.position > end {
		return store.ErrExpired
	}
	f.view, f.position = info.view, max(f.position, all.PositionAfter(at)) // the log keeps only so many jumps without records
	for f.position < end && ctx.Err() == nil {
		q := store.Query{After: f.position, Channel: allChannels, MaxRecords: natslog.BatchRecords, MaxBytes: natslog.BatchBytes}
		page, err := f.store.readPage(ctx, conn, info, q, f.store.names.AllSubjects(), span.End)
		if err := cmp.Or(err, f.store.checkView(ctx, conn, f.view)); err != nil {
			return err
		}
		f.pass(ctx, slices.Values(page.Records), page.Through)
	}
	return ctx.Err()
}
