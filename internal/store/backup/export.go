package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/readwire"
)

var (
	errLagging   = errors.New("the node that answered lags behind")
	errOvertaken = errors.New("messages have expired faster than they could be copied")
	errReplaced  = errors.New("the log was replaced while it was copied")
)

// contents returns the log as far as info knows it. Reading it fails if a record is missing that has not expired, and that the
// store did not know as lost.
func (l *link) contents(ctx context.Context, info *js.StreamInfo) contents {
	h := headerOf(info)
	return contents{h, func(visit func(record) error) error {
		hasBegun, lost := false, uint64(0)
		var r record
		for at := h.First - 1; at < h.Last; {
			p, err := l.readPart(ctx, h, at)
			if err != nil {
				return err
			}
			if p.expired > at && hasBegun {
				return errOvertaken
			}
			if lost += p.after - max(at, p.expired); lost > uint64(info.State.NumDeleted) {
				return fmt.Errorf("the store has lost messages while they were copied, as by a damaged file (record %d); see its log", p.after)
			}
			at = p.after
			for _, m := range p.messages {
				if m.Sequence != at+1 || at == h.Last {
					break
				}
				r = l.recordOf(m, r)
				if err := visit(r); err != nil {
					return err
				}
				at, hasBegun = m.Sequence, true
			}
		}
		// A restore or a copied directory can give the same sequence numbers to other records.
		return l.persist(ctx, answerTimeout, func(ctx context.Context) error {
			_, err := l.askAbout(ctx, h)
			return err
		})
	}}
}

// part is the next part of a log. The records up to after are missing, of which those up to expired are gone on purpose.
type part struct {
	expired, after uint64
	messages       []natslog.Message
}

// readPart returns records or a hole after a sequence number.
func (l *link) readPart(ctx context.Context, h header, at uint64) (p part, err error) {
	err = l.persist(ctx, answerTimeout, func(ctx context.Context) error {
		info, err := l.askAbout(ctx, h)
		if err != nil {
			return err
		}
		p = part{after: at}
		if p.after, p.messages, err = l.fetch(ctx, info, at, h.Last); err != nil || p.after == at {
			return err
		}
		if info, err = l.askAbout(ctx, h); err == nil {
			p.after = min(p.after, h.Last)
			p.expired = min(p.after, natslog.SequenceSpan(info).Start)
		}
		return err
	})
	return p, err
}

// askAbout is askLeader for the log that a header describes.
func (l *link) askAbout(ctx context.Context, h header) (*js.StreamInfo, error) {
	info, err := l.askLeader(ctx)
	if err != nil {
		return nil, err
	}
	if info == nil || info.Config.Metadata[natslog.LogKey] != h.Metadata[natslog.LogKey] {
		return nil, errReplaced
	}
	before, _ := h.jumps()
	if now, _ := natslog.ParseJumps(info.Config); now.HasReverted(info, before.PositionAfter(h.Last)) {
		return nil, errReplaced
	}
	return info, nil
}

// fetch returns the end of the hole after a sequence number, which is that number if there is none, and some records after it.
func (l *link) fetch(ctx context.Context, info *js.StreamInfo, at, upTo uint64) (after uint64, messages []natslog.Message, err error) {
	get := natslog.Get{From: at + 1, Batch: natslog.BatchRecords, MaxBytes: natslog.BatchBytes}
	if leader := natslog.LeaderName(l.conn, info); natslog.IsOwnNode(leader) {
		b, err := natslog.Fetch(ctx, l.conn, readwire.Subject(leader), readwire.Request{
			Stream: l.Stream, Filter: l.Log + ">", After: at, UpTo: upTo, MaxRecords: get.Batch, MaxBytes: get.MaxBytes,
		}, answerTimeout)
		switch {
		case err != nil || len(b.Messages) > 0:
			return at, b.Messages, err
		case b.Status == readwire.StatusLost:
			return b.Through, nil, nil
		case b.Status != readwire.StatusTooLarge:
			return at, nil, errLagging
		}
	}
	b, err := natslog.Fetch(ctx, l.conn, l.DirectGetSubject(), get, answerTimeout)
	if err != nil || (len(b.Messages) > 0 && b.Messages[0].Sequence == at+1) {
		return at, b.Messages, err
	}
	// Only the leader is believed about a hole.
	next, err := l.FindRecord(ctx, l.conn, natslog.Get{From: at + 1, Filter: ">"})
	switch {
	case err != nil || next == at+1:
		return at, nil, cmp.Or(err, errLagging)
	case next == 0:
		return upTo, nil, nil
	}
	// In a full log, the oldest record may be gone at each request, so those that have come are used.
	return next - 1, slices.DeleteFunc(b.Messages, func(m natslog.Message) bool { return m.Sequence < next }), nil
}

// recordOf leaves out the headers that NATS has added. It reuses the buffers of another record.
func (l *link) recordOf(m natslog.Message, reuse record) record {
	header := append(reuse.header[:0], "NATS/1.0\r\n"...)
	for _, key := range slices.Sorted(maps.Keys(m.Header)) {
		if key == js.MsgIDHeader || !strings.HasPrefix(key, "Nats-") {
			for _, value := range m.Header[key] {
				header = fmt.Appendf(header, "%s: %s\r\n", key, value)
			}
		}
	}
	subject := append(reuse.subject[:0], strings.TrimPrefix(m.Subject, l.Log)...)
	return record{m.Sequence, m.Time.UnixNano(), subject, append(header, "\r\n"...), m.Data}
}
