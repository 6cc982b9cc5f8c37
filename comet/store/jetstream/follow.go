package jetstream

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/sleep"
)

// quietTime is how long a follower waits for a message before it asks whether it has missed the last ones.
const quietTime = 500 * time.Millisecond

// followSequences is Follow in sequence numbers.
func (s *Store) followSequences(ctx context.Context, after uint64, deliver func(store.Record)) error {
	f := follower{store: s, at: after, deliver: deliver}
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
	log     string // empty until the store has answered
	at      uint64 // the position that has been delivered
	deliver func(store.Record)
}

// follow delivers records until something fails.
func (f *follower) follow(ctx context.Context, conn *nats.Conn) error {
	live, err := conn.SubscribeSync(f.store.live + ">")
	if err != nil {
		return err
	}
	defer unsubscribeOnDone(ctx, live)()
	if err := live.SetPendingLimits(bufferedRecords, bufferedBytes); err != nil {
		return err
	}
	for {
		if err := f.catchUp(ctx, conn); err != nil {
			return err
		}
		if err := f.followLive(ctx, live); err != nil && !errors.Is(err, nats.ErrTimeout) && !errors.Is(err, nats.ErrSlowConsumer) {
			return err
		}
	}
}

// followLive delivers republished records until there is a hole or an error.
func (f *follower) followLive(ctx context.Context, live *nats.Subscription) error {
	for ctx.Err() == nil {
		m, err := live.NextMsg(quietTime)
		if err != nil {
			return err
		}
		r, err := f.store.decodeRecord(m)
		if err != nil || r.Position > f.at+1 {
			return err
		}
		if r.Position == f.at+1 {
			f.at++
			f.deliver(r)
		}
	}
	return ctx.Err()
}

// catchUp delivers the records up to the present end of the log.
func (f *follower) catchUp(ctx context.Context, conn *nats.Conn) error {
	info, err := f.store.streamInfo(ctx, conn)
	if err != nil {
		return err
	}
	span := spanOf(info)
	if f.at < span.Start || f.at > span.End || (f.log != "" && f.log != span.Log) {
		return store.ErrExpired
	}
	f.log = span.Log
	for f.at < span.End {
		q := store.Query{After: f.at, Channel: allChannels, MaxRecords: batchRecords, MaxBytes: batchBytes}
		page, err := f.store.readPage(ctx, conn, info, q, f.store.log+">")
		if err != nil {
			return err
		}
		for _, r := range page.Records {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			f.deliver(r)
		}
		f.at = page.Through
	}
	return nil
}
