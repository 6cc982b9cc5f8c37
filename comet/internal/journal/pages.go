package journal

import (
	"context"
	"errors"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet/store"
)

// fetchBytes limits a page.
const fetchBytes = 256 << 10

// Check says why a subscription cannot be continued after a position, or nothing if it can. It asks the store only about
// a position beyond the known end: a client may come from a comet that has read further. An error leaves that open.
func (j *Journal) Check(ctx context.Context, position uint64) (resume.Reason, error) {
	j.mu.RLock()
	gap, sure := j.checkPositionLocked(position)
	away := j.storeErr != nil || j.ring.head == 0
	j.mu.RUnlock()
	if sure {
		return gap, nil
	}
	if away {
		return "", ErrAway
	}
	span, err := j.refreshSpan(ctx)
	if err != nil || position <= span.End {
		return "", err
	}
	return resume.Unknown, nil
}

func (j *Journal) checkPositionLocked(position uint64) (gap resume.Reason, sure bool) {
	switch {
	case j.ring.head == 0, position > max(j.span.End, j.ring.head):
		return "", false
	case position == 0:
		return resume.Unknown, true
	case position < min(j.span.Start, j.ring.floor):
		return resume.Expired, true
	}
	return "", true
}

// Recent returns the next page from memory. If it cannot, [Journal.Fetch] can.
func (j *Journal) Recent(name string, after uint64, limit int) (page Page, ok bool) {
	j.mu.RLock()
	defer j.mu.RUnlock()
	if gap, sure := j.checkPositionLocked(after); gap != "" || !sure || after < j.ring.floor {
		return Page{}, false
	}
	return j.ring.page(name, after, limit), true
}

// Fetch returns the next page, or why there is a gap. It may wait for the store. After an error, try again later.
// If the gap is a hole within the log, the page is empty and reaches to the end of the hole.
func (j *Journal) Fetch(ctx context.Context, name string, after uint64, limit int) (Page, resume.Reason, error) {
	if gap, err := j.Check(ctx, after); gap != "" || err != nil {
		return Page{}, gap, err
	}
	if page, ok := j.Recent(name, after, limit); ok {
		return page, "", nil
	}
	if _, err := j.Status(); err != nil {
		return Page{}, "", err
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	// The page ends at the head. Beyond it, the store may have been restored, which the coverage does not show yet.
	head := j.Head()
	read, err := j.cfg.Store.Read(ctx, store.Query{After: after, Channel: name, MaxRecords: limit, MaxBytes: fetchBytes})
	if hole, ok := errors.AsType[*store.LostError](err); ok {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.lost = max(j.lost, hole.Through)
		return Page{Through: hole.Through}, resume.Expired, nil
	}
	switch {
	case errors.Is(err, store.ErrExpired):
		return Page{}, resume.Expired, nil
	case err != nil:
		return Page{}, "", err
	case min(read.Through, head) <= after:
		return Page{}, "", ErrAway // a node answered that knows less than the ring
	}
	page := Page{Through: min(read.Through, head)}
	for _, r := range read.Records {
		if r.Position <= head && bayeux.ValidChannel(r.Channel) {
			page.Entries = append(page.Entries, newEntry(r))
		}
	}
	return page, "", nil
}

// LastLost returns the end of the newest hole that reads have met in what is kept for a subscription, or 0.
func (j *Journal) LastLost(name string) uint64 {
	j.mu.RLock()
	defer j.mu.RUnlock()
	if gap, sure := j.checkPositionLocked(j.lost); gap != "" || !sure {
		return 0
	}
	return max(j.lost, j.coverage.Since(name))
}

// FetchSince returns the first page of what is kept since a time, and the position that it follows. A full store drops
// its oldest records faster than they can be asked for, so each further attempt leaves out more of them.
func (j *Journal) FetchSince(ctx context.Context, name string, since time.Time, limit int) (after uint64, page Page, err error) {
	if after, err = j.seek(ctx, since); err != nil {
		return 0, Page{}, err
	}
	for step := uint64(1); ; step *= 4 {
		page, gap, err := j.Fetch(ctx, name, after, limit)
		head := j.Head()
		switch {
		case gap == "":
			return after, page, err
		case page.Through > 0:
			return after, Page{Through: after}, nil // the next Fetch tells of the hole
		case after >= head:
			return 0, Page{}, ErrAway // the store has been replaced, and the reader has yet to notice
		}
		after = min(after+step, head)
	}
}

// seek returns the position from which a subscription gets what is kept since a time.
func (j *Journal) seek(ctx context.Context, since time.Time) (uint64, error) {
	if _, err := j.Status(); err != nil || j.Head() == 0 {
		return 0, ErrAway
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return j.cfg.Store.Seek(ctx, since)
}
