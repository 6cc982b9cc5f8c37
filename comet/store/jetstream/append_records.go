package jetstream

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/gather"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// recordAppender writes a record for each message, and leaves the keys to NATS.
type recordAppender struct {
	*Store
	minBatch   atomic.Int64 // the fewest records that are worth a batch, or 0 if the stream takes none
	gatherer   gatherer
	packedKeys atomic.Pointer[packedKeys] // each connection begins with them
}

// append may share a batch with other callers. If a batch fails, each caller goes on alone, and the keys of its records keep them
// from being stored twice.
func (a *recordAppender) append(ctx context.Context, entries []store.Entry) (positions []uint64, inDoubt int, err error) {
	if positions, entries = a.findPacked(entries); len(positions) > 0 {
		return positions, 0, nil
	}
	conn, _ := a.connection()
	limits := a.batchLimits(conn)
	r, err := a.encodeRun(entries, limits)
	if err != nil {
		return nil, 0, fmt.Errorf("%w: %v", store.ErrRefused, err)
	}
	if !limits.allow(r.size) {
		return a.appendSingly(ctx, r.messages, natslog.ErrNotSent, func() {})
	}
	send := func(messages []*nats.Msg) (uint64, error) { return a.sendBatch(conn, messages) }
	t := a.gatherer.await(ctx, r, limits, send)
	if t.alone != nil {
		defer t.alone()
		return a.appendSingly(ctx, r.messages[:1], natslog.ErrNotSent, t.alone)
	}
	if _, refused := errors.AsType[*js.APIError](t.err); refused && t.shared && len(r.messages) >= limits.fewest && ctx.Err() == nil {
		t.first, t.err = send(r.messages) // another caller may have been to blame
	}
	if t.err != nil {
		return a.appendSingly(ctx, r.messages, t.err, func() {})
	}
	positions = make([]uint64, len(r.messages))
	for i := range positions {
		positions[i] = t.first + uint64(i)
	}
	return positions, 0, nil
}

// encodeRun encodes the first entry, and as many of the next as fit into a batch. It stops before one that is bad.
func (a *recordAppender) encodeRun(entries []store.Entry, limits batchLimits) (r run, err error) {
	for i, e := range entries {
		grown := r.size.Plus(gather.Size{Messages: 1, Bytes: len(e.Record.Channel) + len(e.Record.User) + len(e.Record.Message)})
		if i > 0 && !limits.allow(grown) {
			break
		}
		subject, err := a.checkRecord(e.Record)
		if err != nil && i == 0 {
			return r, err
		} else if err != nil {
			break
		}
		r = run{append(r.messages, encodeRecord(subject, e)), grown}
	}
	return r, nil //nolint:nilerr // a bad entry fails when it is the first
}

// appendSingly appends messages one after the other. batchErr says why they were not confirmed as a batch. It calls
// attempted after each attempt.
//
// A round trip for each message would take too long for a long list. So it looks up the messages that follow a duplicate,
// and returns early, without an error, when the rest can go as a new batch.
func (a *recordAppender) appendSingly(ctx context.Context, messages []*nats.Msg, batchErr error, attempted func()) (positions []uint64, inDoubt int, err error) {
	batched := !errors.Is(batchErr, natslog.ErrNotSent) // a batch with the messages may be stored, now or later
	_, refused := errors.AsType[*js.APIError](batchErr)
	lookupHelps := true
	for len(positions) < len(messages) {
		m, rest := messages[len(positions)], messages[len(positions)+1:]
		sent := false
		var v *view
		ack, err := retryAppend(ctx, a.Store, func(conn *nats.Conn) (ack js.PubAck, err error) {
			defer attempted()
			if v = a.view.Load(); v.jumps.TakesPacks() {
				return ack, errOtherKind
			}
			waiting, cancel := context.WithTimeout(ctx, answerTimeout)
			defer cancel()
			ack, err = a.names.Send(waiting, conn, m)
			switch {
			case !sent && errors.Is(err, nats.ErrMaxPayload) && !conn.IsClosed(), natslog.HasCode(err, codeTooLarge):
				err = fmt.Errorf("%w: %v", store.ErrRefused, err) // and so were earlier attempts, and a batch with it
			case err == nil:
				err = a.checkViewAt(ctx, conn, v, ack.Sequence)
			}
			sent = true
			return ack, err
		})
		switch {
		case err == nil:
			positions = append(positions, v.jumps.PositionOf(ack.Sequence))
		case batched && !errors.Is(err, store.ErrRefused):
			return positions, len(rest), err
		case !sent && errors.Is(err, ErrLayout):
			return positions, 0, fmt.Errorf("%w: %w", store.ErrRefused, err)
		default:
			return positions, 0, err
		}
		if !ack.Duplicate {
			batched = false // the batch has not come, and would now be refused
			if !refused {
				break
			}
			continue
		}
		refused = false // the duplicate explains the refusal, so a batch of new messages may succeed
		if lookupHelps && len(rest) > 0 {
			found, err := a.findStored(ctx, v, rest, ack.Sequence)
			positions = append(positions, found...)
			lookupHelps = len(found) > 0 || err != nil
		}
	}
	return positions, 0, nil
}
