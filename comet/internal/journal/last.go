package journal

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/halleycomet/halley/bayeux/resume"
)

const (
	// lastBytes limits the messages that a subscription begins with.
	lastBytes = 4 << 20
	// lastReads and lastTimeout limit the search for the messages that a subscription begins with. They are generous, because
	// the client cannot ask for the rest. But the search occupies a reader, and the subscription's new messages wait behind it.
	lastReads   = 4096
	lastTimeout = 30 * time.Second
)

// Last says that a subscription begins with its newest entries.
type Last struct {
	// Count is how many. They end at UpTo, or at the start's time if that is 0.
	Count int
	UpTo  uint64
}

// FetchStart returns the first page for a step that has a time instead of a position, and the position that it follows.
// If the search for the newest entries reaches a limit, there is a gap before those that it has found. The page is then
// empty, and reaches to the end of the gap.
func (j *Journal) FetchStart(
	ctx context.Context, t Step, wanted func(channel string) bool, limit int,
) (after uint64, page Page, gap resume.Reason, err error) {
	name, last := t.Cursor.Name, t.Cursor.last
	if last.Count == 0 {
		after, page, err = j.FetchSince(ctx, name, t.Since, limit)
		return after, page, "", err
	}
	if last.UpTo == 0 {
		if last.UpTo, err = j.seek(ctx, t.Since); err != nil {
			return 0, Page{}, "", err
		}
	}
	q := Search{Name: name, Wanted: wanted, UpTo: last.UpTo, MaxRecords: last.Count, MaxBytes: lastBytes}
	f, err := j.findEarlier(ctx, q, lastReads, lastTimeout)
	after = last.UpTo
	if len(f.Records) > 0 {
		after = f.Records[0].Position - 1
	}
	switch err = cmp.Or(err, f.endedBy); {
	case errors.Is(err, errSearchTooLong):
		return after, Page{Through: after}, resume.Unknown, nil
	case err != nil:
		return 0, Page{}, "", err
	case f.Lost:
		return after, Page{Through: after}, "", nil // a later Fetch tells of a hole among the records
	}
	page.Through = last.UpTo
	if len(f.Records) > limit {
		f.Records, page.Through = f.Records[:limit], f.Records[limit].Position-1
	}
	for _, r := range f.Records {
		page.Entries = append(page.Entries, newEntry(r))
	}
	return after, page, "", nil
}
