package store

import "context"

// Entry is a record to append, with its idempotency key.
type Entry struct {
	Key    string
	Record Record
}

// Batcher is a [Store] that can write several records together.
type Batcher interface {
	Store

	// AppendBatch is like Append for the first entries, in their order. It takes as many as suits it, and at least one.
	// It returns the positions of those that are safe.
	//
	// An error is that of the next entry. Unless it is [ErrRefused], inDoubt further entries after that one may have been
	// kept too. The rest were not tried.
	AppendBatch(ctx context.Context, entries []Entry) (positions []uint64, inDoubt int, err error)
}
