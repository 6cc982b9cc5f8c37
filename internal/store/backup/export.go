package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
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
		prefix, hasBegun, lost := []byte(l.Log), false, uint64(0)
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
			packed := fieldReader{in: bytes.NewReader(append(p.packed, 0))}
			err = packed.records(at, h.Last, func(r record) error {
				at, hasBegun, r.subject = r.sequence, true, bytes.TrimPrefix(r.subject, prefix)
				return visit(r)
			})
			if err != nil {
				return err
			}
		}
		// A restore or a copied directory can give the same sequence numbers to other records.
		return l.persist(ctx, func(ctx context.Context) error {
			_, err := l.askAbout(ctx, h)
			return err
		})
	}}
}

// part is the next part of a log. The records up to after are missing, of which those up to expired are gone on purpose.
type part struct {
	expired, after uint64
	packed         []byte // the next records, without a hole
}

// readPart returns records or a hole after a sequence number.
func (l *link) readPart(ctx context.Context, h header, at uint64) (p part, err error) {
	err = l.persist(ctx, func(ctx context.Context) error {
		info, err := l.askAbout(ctx, h)
		if err != nil {
			return err
		}
		p = part{after: at}
		if p.after, p.packed, err = l.fetch(ctx, info, at, h.Last); err != nil || p.after == at {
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

// copyBytes is small, since a part holds up the appends that share its way between the nodes.
const copyBytes = 512 << 10

// fetch returns the end of the hole after a sequence number, which is that number if there is none, and some records after it.
func (l *link) fetch(ctx context.Context, info *js.StreamInfo, at, upTo uint64) (after uint64, packed []byte, err error) {
	leader := natslog.LeaderName(l.conn, info)
	if !natslog.IsOwnNode(leader) {
		return l.fetchDirect(ctx, at, upTo)
	}
	request, _ := json.Marshal(readwire.Request{Stream: l.Stream, Filter: l.Log + ">", After: at, UpTo: upTo, MaxBytes: copyBytes})
	answer, err := l.conn.RequestWithContext(ctx, readwire.CopySubject(leader), request)
	if errors.Is(err, nats.ErrNoResponders) {
		return l.fetchDirect(ctx, at, upTo)
	} else if err != nil {
		return at, nil, err
	}
	through, _ := strconv.ParseUint(answer.Header.Get(readwire.ThroughHeader), 10, 64)
	switch status := answer.Header.Get("Status"); {
	case status == readwire.StatusTooLarge:
		return l.fetchDirect(ctx, at, upTo)
	case status == readwire.StatusFailed:
		return at, nil, fmt.Errorf("reading the log: %.200s", answer.Header.Get("Description"))
	case through <= at:
		return at, nil, errLagging
	case status == readwire.StatusLost:
		return through, nil, nil
	}
	return at, answer.Data, nil
}

// fetchDirect is fetch with NATS's own reads, which any replica answers.
func (l *link) fetchDirect(ctx context.Context, at, upTo uint64) (after uint64, packed []byte, err error) {
	get := natslog.Get{From: at + 1, Batch: natslog.BatchRecords, MaxBytes: copyBytes}
	b, err := natslog.Fetch(ctx, l.conn, l.DirectGetSubject(), get, answerTimeout)
	if err != nil {
		return at, nil, err
	}
	if len(b.Messages) == 0 || b.Messages[0].Sequence != at+1 {
		// Only the leader is believed about a hole.
		switch next, err := l.FindRecord(ctx, l.conn, natslog.Get{From: at + 1, Filter: ">"}); {
		case err != nil || next == at+1:
			return at, nil, cmp.Or(err, errLagging)
		case next == 0:
			return upTo, nil, nil
		default: // In a full log, the oldest record may be gone at each request, so those that have come are used.
			at = next - 1
		}
	}
	last := at
	for _, m := range b.Messages {
		if m.Sequence == last+1 && last < upTo {
			packed, last = readwire.AppendRecord(packed, 1, m.Time.UnixNano(), []byte(m.Subject), storedHeader(m.Header), m.Data), m.Sequence
		}
	}
	return at, packed, nil
}

// storedHeader returns a header without the fields that NATS has added to it for a direct get.
func storedHeader(fields nats.Header) []byte {
	header := []byte("NATS/1.0\r\n")
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		if key == js.MsgIDHeader || !strings.HasPrefix(key, "Nats-") {
			for _, value := range fields[key] {
				header = fmt.Appendf(header, "%s: %s\r\n", key, value)
			}
		}
	}
	return append(header, "\r\n"...)
}
