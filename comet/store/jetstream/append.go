package jetstream

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
)

// Append implements [store.Store]. It refuses a message that would fill more than half of the log.
func (s *Store) Append(ctx context.Context, key string, r store.Record) (uint64, error) {
	positions, _, err := s.AppendBatch(ctx, []store.Entry{{Key: key, Record: r}})
	if err != nil {
		return 0, err
	}
	return positions[0], nil
}

// AppendBatch implements [store.Batcher]. The records may share a batch with those of other callers. Whatever goes wrong
// with a batch, each caller then sends its records one by one, and their keys keep them from being stored twice.
func (s *Store) AppendBatch(ctx context.Context, entries []store.Entry) (positions []uint64, inDoubt int, err error) {
	conn, _ := s.connection()
	limits := s.batchLimits(conn)
	r, err := s.encodeRun(entries, limits)
	if err != nil {
		return nil, 0, fmt.Errorf("%w: %v", store.ErrRefused, err)
	}
	if !limits.allow(r.size) {
		return s.appendSingly(ctx, r.messages, false, func() {})
	}
	send := func(messages []*nats.Msg) (uint64, error) { return s.sendBatch(conn, messages) }
	t := s.gatherer.await(ctx, r, limits, send)
	if t.alone != nil {
		defer t.alone()
		return s.appendSingly(ctx, r.messages[:1], false, t.alone)
	}
	if _, refused := errors.AsType[*js.APIError](t.err); refused && t.shared && len(r.messages) >= limits.fewest && ctx.Err() == nil {
		t.first, t.err = send(r.messages) // another caller may have been to blame
	}
	if t.err != nil {
		return s.appendSingly(ctx, r.messages, !errors.Is(t.err, errNotSent), func() {})
	}
	jumps := s.knownJumps()
	positions = make([]uint64, len(r.messages))
	for i := range positions {
		positions[i] = jumps.positionOf(t.first + uint64(i))
	}
	return positions, 0, nil
}

// encodeRun encodes the first entry, and as many of the next as fit into a batch. It stops before one that is bad.
func (s *Store) encodeRun(entries []store.Entry, limits batchLimits) (r run, err error) {
	for i, e := range entries {
		grown := r.size.plus(size{1, len(e.Record.Channel) + len(e.Record.User) + len(e.Record.Message)})
		if i > 0 && !limits.allow(grown) {
			break
		}
		m, err := s.encodeRecord(e.Key, e.Record)
		if err == nil && int64(len(e.Record.Message)) > s.cfg.MaxBytes/2 {
			err = fmt.Errorf("%d bytes are too many for a log of %d", len(e.Record.Message), s.cfg.MaxBytes)
		}
		if err != nil && i == 0 {
			return r, err
		} else if err != nil {
			break
		}
		r = run{append(r.messages, m), grown}
	}
	return r, nil //nolint:nilerr // a bad entry fails when it is the first
}

// appendSingly appends messages one after the other. batched says that a batch with them may be kept, now or later.
// It calls attempted after each attempt.
func (s *Store) appendSingly(ctx context.Context, messages []*nats.Msg, batched bool, attempted func()) (positions []uint64, inDoubt int, err error) {
	for i, m := range messages {
		sent := false
		ack, err := retry(ctx, s, func(conn *nats.Conn) (ack js.PubAck, err error) {
			defer attempted()
			err = requestJSON(ctx, conn, m, &ack)
			switch {
			case !sent && errors.Is(err, nats.ErrMaxPayload) && !conn.IsClosed(), hasCode(err, codeTooLarge):
				err = fmt.Errorf("%w: %v", store.ErrRefused, err) // and so were earlier attempts, and a batch with it
			case err == nil && (ack.Stream != s.stream || ack.Sequence == 0):
				err = errNoConfirmation
			}
			sent = true
			return ack, err
		})
		switch {
		case err == nil:
			positions = append(positions, s.knownJumps().positionOf(ack.Sequence))
			batched = batched && ack.Duplicate // if the key is new, the batch has not come, and would now be refused
		case batched && !errors.Is(err, store.ErrRefused):
			return positions, len(messages) - i - 1, err
		case !sent && errors.Is(err, ErrLayout):
			return positions, 0, fmt.Errorf("%w: %w", store.ErrRefused, err)
		default:
			return positions, 0, err
		}
	}
	return positions, 0, nil
}
