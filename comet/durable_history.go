package comet

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet/internal/journal"
	"github.com/halleycomet/halley/comet/store"
)

// historyBytes limits a page of history.
const historyBytes = 256 << 10

// fromOldest is a flag in Through. It says that the reader began with the oldest message, so a later period in which
// messages were not kept is no gap. Positions stay below it until the year 2112.
const fromOldest = 1 << 52

// History is a page of what is kept of a durable channel.
type History struct {
	store.Page
	// More is false if the page reaches to the last message that was kept before the call.
	More bool
	// Gap, if set, says why there is no page. If the store has lost messages by damage, Through is where it goes on.
	Gap resume.Reason
}

// History returns at most limit messages after a position, of a durable channel or of those that match a pattern. After
// 0, it begins with the oldest. Its pages have all that any comet has confirmed to a publisher. An error
// means that the store did not answer. While More or Gap is set, Through is only good for the next call.
func (s *Server) History(ctx context.Context, channel string, after uint64, limit int) (History, error) {
	name, limit := bayeux.CleanChannel(channel), max(limit, 1)
	if !bayeux.ValidChannel(channel) || !s.durable.matchesDurable(name) {
		return History{Gap: resume.NotDurable}, nil
	}
	var h History
	acceptsAnyStart := after == 0 || after >= fromOldest
	var err error
	switch {
	case after == 0:
		h, err = s.durable.readFirstPage(ctx, name, limit)
	case after >= fromOldest:
		after -= fromOldest
		h.Gap, err = s.durable.journal.Check(ctx, after)
	default:
		h.Gap, err = s.checkPosition(ctx, name, after)
	}
	if after > 0 && h.Gap == "" && err == nil {
		h, err = s.durable.readPageAfter(ctx, name, after, limit)
	}
	endsAtHole := h.Gap != "" && h.Through > 0
	if acceptsAnyStart && (h.More || endsAtHole) && s.coverage.Lacks(name, h.Through) {
		h.Through += fromOldest
	}
	return h, err
}

// Earlier is a page of what is kept of a durable channel, read backwards.
type Earlier struct {
	// Records are in the order of their positions.
	Records []store.Record
	// Before is the position to ask for next, or 0 if nothing earlier is kept. The page may be short or empty although
	// there is one, since a call's work is limited.
	Before uint64
	// Through is the position up to which the page has everything, and so where a subscription continues it.
	Through uint64
	// Gap is set if messages may be missing after Before: the store has lost some, or did not get them.
	Gap resume.Reason
}

// ErrNotDurable means that a name is neither a durable channel nor a pattern that matches one.
var ErrNotDurable = errors.New("the channel is not durable")

// HistoryBefore returns the newest messages below a position, at most limit, of a durable channel or of those that match
// a pattern. Before 0, they are the newest that any comet has confirmed to a publisher. An error other than
// [ErrNotDurable] means that the store did not answer.
func (s *Server) HistoryBefore(ctx context.Context, channel string, before uint64, limit int) (Earlier, error) {
	d, name := s.durable, bayeux.CleanChannel(channel)
	if !bayeux.ValidChannel(channel) || !d.matchesDurable(name) {
		return Earlier{}, ErrNotDurable
	}
	q := journal.Search{Name: name, Wanted: d.isDurable, UpTo: store.MaxPosition, MaxRecords: min(max(limit, 1), resume.MaxLast), MaxBytes: historyBytes}
	if before > 0 {
		q.UpTo = before - 1
	}
	found, err := d.journal.FindEarlier(ctx, q)
	if err != nil {
		return Earlier{}, err
	}
	page := Earlier{Records: found.Records, Through: found.UpTo}
	for i := range page.Records {
		page.Records[i].Message = broadcastOf(&page.Records[i])
	}
	if found.More {
		page.Before = found.After + 1
	}
	if found.Lost {
		page.Gap = resume.Expired
	} else if len(page.Records) > 0 && s.coverage.Lacks(name, page.Records[0].Position) {
		page.Gap = resume.NotDurable
	}
	return page, nil
}

// readFirstPage returns the first page. It may come from memory, and so lag behind the store; More makes up for that.
func (d *durable) readFirstPage(ctx context.Context, name string, limit int) (History, error) {
	span, err := d.store.Span(ctx)
	if err != nil {
		return History{}, err
	}
	after, first, err := d.journal.FetchSince(ctx, name, time.Unix(0, 0), limit)
	if err != nil {
		return History{}, err
	}
	page := store.Page{Through: max(after, first.Through)}
	for _, e := range first.Entries {
		page.Records = append(page.Records, e.Record)
	}
	return d.historyOf(page, span), nil
}

func (d *durable) historyOf(page store.Page, span store.Span) History {
	page.Records = slices.DeleteFunc(page.Records, func(r store.Record) bool { return !d.isDurable(r.Channel) })
	for i := range page.Records {
		page.Records[i].Message = broadcastOf(&page.Records[i])
	}
	return History{Page: page, More: page.Through < span.End}
}

func (d *durable) readPageAfter(ctx context.Context, name string, after uint64, limit int) (History, error) {
	span, err := d.store.Span(ctx)
	if err != nil || after >= span.End {
		return History{Page: store.Page{Through: after}}, err
	}
	if !d.journal.Follows(span.Log) {
		return History{}, journal.ErrAway // the position was checked against the log before a restore
	}
	page, err := d.store.Read(ctx, store.Query{After: after, Channel: name, MaxRecords: limit, MaxBytes: historyBytes})
	if hole, ok := errors.AsType[*store.LostError](err); ok {
		return History{Page: store.Page{Through: hole.Through}, Gap: resume.Expired}, nil
	}
	switch {
	case errors.Is(err, store.ErrExpired):
		return History{Gap: resume.Expired}, nil
	case err != nil:
		return History{}, err
	case page.Through <= after:
		return History{}, journal.ErrAway // a node answered that is behind
	}
	return d.historyOf(page, span), nil
}

// broadcastOf returns a record's message as subscribers get it. Old records in a store have further fields.
func broadcastOf(r *store.Record) []byte {
	m := bayeux.Message{Raw: bayeux.RawJSON(r.Message)}
	return m.AppendBroadcast(make([]byte, 0, len(r.Message)))
}
