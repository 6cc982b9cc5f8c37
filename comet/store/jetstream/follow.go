package jetstream

import (
	"cmp"
	"context"
	"errors"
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
	at       uint64 // the sequence number of that position in the view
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
		if err != nil || m.Sequence > f.at+1 {
			return err
		}
		if err := f.store.checkView(ctx, conn, f.view); err != nil {
			return err
		}
		if m.Sequence == f.at+1 {
			f.pass(f.store.decodeRecord(m))
		}
	}
	return ctx.Err()
}

// pass delivers the next record, whose position is still its sequence number.
func (f *follower) pass(r store.Record) {
	f.at, r.Position = r.Position, f.view.jumps.PositionOf(r.Position)
	f.position = r.Position
	f.store.noteIssued(r.Position)
	f.deliver(r)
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
	if err != nil || isReplaced || at < span.Start || at > span.End {
		return store.ErrExpired
	}
	f.view, f.at, f.position = info.view, at, all.PositionAfter(at) // the log keeps only so many jumps without records
	for f.at < span.End {
		q := store.Query{After: f.at, Channel: allChannels, MaxRecords: natslog.BatchRecords, MaxBytes: natslog.BatchBytes}
		page, err := f.store.readPage(ctx, conn, info.StreamInfo, q, f.store.names.AllSubjects(), span.End)
		if err := cmp.Or(err, f.store.checkView(ctx, conn, f.view)); err != nil {
			return err
		}
		for _, r := range page.Records {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			f.pass(r)
		}
		f.at, f.position = page.Through, all.PositionAfter(page.Through)
	}
	return nil
}
