package jetstream

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/gather"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
	"github.com/halleycomet/halley/internal/store/readwire"
)

// packAppender sends all that waits to the store's leader, as one request. The leader packs the messages, and checks their keys.
type packAppender struct {
	*Store
	queue gather.Queue[*packCall]
}

func newPackAppender(s *Store) *packAppender {
	a := &packAppender{Store: s}
	a.queue.Write, a.queue.MayOverlap = a.sendGroup, true
	a.queue.Limit = gather.Size{Messages: natslog.MaxBatchRecords, Bytes: s.maxBatchBytes()}
	return a
}

// packCall is one attempt to append a caller's messages.
type packCall struct {
	entries []byte
	count   int
	isTaken atomic.Bool // by a request, or by the caller who has given up before that

	done      chan struct{} // closed when the following are set
	positions []uint64
	err       error
}

func (c *packCall) Size() gather.Size { return gather.Size{Messages: c.count, Bytes: len(c.entries)} }

func (c *packCall) IsAbandoned() bool { return c.isTaken.Load() }

// append sends the same keys in each attempt, so that nothing is stored twice.
func (a *packAppender) append(ctx context.Context, entries []store.Entry) (positions []uint64, inDoubt int, err error) {
	data, ends, err := a.encodeEntries(entries)
	if err != nil {
		return nil, 0, fmt.Errorf("%w: %v", store.ErrRefused, err)
	}
	sent := 0
	positions, err = retryAppend(ctx, a.Store, func(*nats.Conn) ([]uint64, error) {
		v := a.view.Load()
		count := countFitting(ends, v.maxPack)
		if count == 0 {
			return nil, fmt.Errorf("%w: the store takes no message of %d bytes", store.ErrRefused, ends[0])
		}
		c := &packCall{entries: data[:ends[count-1]], count: count, done: make(chan struct{})}
		a.queue.Add(c)
		select {
		case <-c.done:
			sent = max(sent, count)
			return c.positions, c.err
		case <-ctx.Done():
			if c.isTaken.Swap(true) {
				sent = max(sent, count)
			}
			return nil, ctx.Err()
		}
	})
	switch {
	case err == nil || errors.Is(err, store.ErrRefused):
		return positions, 0, err
	case sent == 0 && errors.Is(err, ErrLayout):
		return nil, 0, fmt.Errorf("%w: %w", store.ErrRefused, err)
	}
	return nil, max(0, sent-1), err
}

// encodeEntries encodes the first entry, and as many of the next as fit into a request. It stops before one that is bad. It
// also returns where each of them ends.
func (a *packAppender) encodeEntries(entries []store.Entry) (data []byte, ends []int, err error) {
	const usualHead = 96
	size := gather.Size{}
	for i, e := range entries {
		grown := size.Plus(gather.Size{Messages: 1, Bytes: usualHead + len(e.Record.Channel) + len(e.Record.User) + len(e.Record.Message)})
		if i > 0 && !grown.Fits(a.queue.Limit) {
			break
		}
		size = grown
	}
	data, ends = make([]byte, 0, size.Bytes), make([]int, 0, size.Messages)
	for _, e := range entries[:size.Messages] {
		subject, err := a.checkRecord(e.Record)
		if err != nil && len(ends) == 0 {
			return nil, nil, err
		} else if err != nil {
			break
		}
		data = pack.Append(data, pack.KeyOf(e.Key), subject[len(a.names.Log):], e.Record.Origin, e.Record.User, e.Record.Message)
		ends = append(ends, len(data))
	}
	return data, ends, nil //nolint:nilerr // a bad entry fails when it is the first
}

// countFitting returns how many entries come before the first one that is larger than limit.
func countFitting(ends []int, limit int) int {
	start := 0
	for i, end := range ends {
		if end-start > limit {
			return i
		}
		start = end
	}
	return len(ends)
}

func (a *packAppender) sendGroup(group []*packCall) (answer func()) {
	group = slices.DeleteFunc(group, func(c *packCall) bool { return c.isTaken.Swap(true) })
	positions, err := a.sendRequest(group)
	return func() {
		for _, c := range group {
			if c.err = err; err == nil {
				c.positions, positions = positions[:c.count:c.count], positions[c.count:]
			}
			close(c.done)
		}
	}
}

// sendRequest returns the positions of all messages in a group. No caller's context may end it.
func (a *packAppender) sendRequest(group []*packCall) (positions []uint64, err error) {
	conn, err := a.connection()
	if err != nil {
		return nil, err
	}
	v, size := a.view.Load(), gather.Size{}
	if !v.jumps.TakesPacks() {
		return nil, errOtherKind
	}
	for _, c := range group {
		size = size.Plus(c.Size())
	}
	request := fmt.Appendf(make([]byte, 0, size.Bytes+128), "%s %s ", a.names.Stream, v.log)
	for _, c := range group {
		request = append(request, c.entries...)
	}
	places, err := requestPlaces(conn, v.leader, request, size.Messages)
	if err != nil {
		_, _ = a.askLeader(context.Background(), conn) // The next attempt may need another leader, or new limits.
		return nil, err
	}
	positions = make([]uint64, size.Messages)
	for i := range positions {
		positions[i] = v.jumps.PositionAt(pack.Place(binary.LittleEndian.Uint64(places[8*i:])))
	}
	return positions, a.checkView(context.Background(), conn, v)
}

func requestPlaces(conn *nats.Conn, leader string, request []byte, count int) (places []byte, err error) {
	response, err := conn.Request(readwire.AppendSubject(leader), request, answerTimeout)
	if err != nil {
		return nil, natslog.ExplainSilence(err)
	}
	places, isAppended := bytes.CutPrefix(response.Data, []byte(readwire.Appended))
	if !isAppended || len(places) != 8*count {
		return nil, fmt.Errorf("the store has not confirmed the append: %.200q", response.Data)
	}
	return places, nil
}
