package store

import "context"

// Ranged is a [Store] that can end a search early. Comets read backwards by reading ever earlier ranges forwards. That works
// with any store, but without this method each read may search on to the end of the log.
type Ranged interface {
	Store

	// ReadRange is Read for a log that ends at the position upTo, though the page may reach further. Both ends may be
	// positions that were never issued.
	ReadRange(ctx context.Context, q Query, upTo uint64) (Page, error)
}
