// Package store defines the log in which comets keep the messages of durable channels. All durable channels share one
// log, so one number, the position, says how far a client has come. Package jetstream implements it.
package store

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// MaxPosition is the highest position: JavaScript can count up to it.
const MaxPosition = 1<<53 - 1

// Record is a message in the log.
type Record struct {
	// Position is assigned by the store. Positions rise, and may have holes. A new log begins above all positions of the
	// logs made before it.
	Position uint64
	// Time is when the store took the message.
	Time time.Time
	// Channel is a broadcast channel, not a pattern.
	Channel string
	// Message is the Bayeux message as subscribers get it: a JSON object. Nobody changes these bytes.
	Message []byte
	// Origin tells the publisher's comet that the message is its own, and tells an erasure whose message it is if User does not.
	// It has at most 64 printable ASCII characters, or none. No client may see it.
	Origin string
	// User is who published the message, if a comet has verified that. A store must keep it apart from Message, which
	// publishers write.
	User string
}

// Span is what a log holds.
type Span struct {
	// Log is the unique ID of this log.
	Log string
	// Start is the oldest position that can be continued: all records after it are kept. End is the position of the newest
	// record. In an empty log they are equal. Both are positive.
	Start, End uint64
	// Skipped is by how much End lies above the newest record, if the positions have jumped since that was stored.
	Skipped uint64
	// Stride is the usual distance between the positions of two records that were not appended together. Zero means 1.
	Stride uint64
	// Erased is a position up to which records may have been erased, so that a reader must not use its copies of them.
	Erased uint64
}

// Query asks for records.
type Query struct {
	// After is the position to continue from.
	After uint64
	// Channel is a channel, or a pattern such as /orders/* or /**.
	Channel string
	// MaxRecords and MaxBytes limit the page, which nevertheless has one record if there is any.
	MaxRecords, MaxBytes int
}

// Page is the answer to a [Query].
type Page struct {
	// Records are in the order of their positions.
	Records []Record
	// Through is the position to continue from: no record between Query.After and Through is missing. A page without
	// records has reached the end of the log, as far as the node that answered knows it, unless the search has
	// used half of the time that its context allows.
	Through uint64
}

// ErrExpired means that the records after a position are no longer all there.
var ErrExpired = errors.New("the position is older than the store's retention")

// LostError means that records within the log are lost, as by damage to a file. It counts as [ErrExpired].
type LostError struct {
	// Through is the position after which the log goes on.
	Through uint64
}

func (e *LostError) Error() string {
	return fmt.Sprintf("the store has lost records up to the position %d", e.Through)
}

func (e *LostError) Unwrap() error { return ErrExpired }

// ErrRefused means that the store has certainly not kept a message, and that trying again would not help: the message
// is too large, say. After any other error of Append, the message may or may not have been kept.
var ErrRefused = errors.New("the store refused the message")

// ErrMoved means that the log is moving or has moved to another store, and has not been reached there.
var ErrMoved = errors.New("the log has moved, so use the new store")

// Store is a log that several comets append to and read. It is cut only at its old end, unless records are erased. All methods may be called from
// many goroutines, also while the store is away, and return when their context ends.
type Store interface {
	// Append keeps a record, of which it ignores Position and Time, and returns its position once it is safe. It tries
	// until ctx ends. Appends with the same key within a few minutes are kept once, and return the same position.
	Append(ctx context.Context, key string, r Record) (position uint64, err error)

	// Follow calls deliver with each record after a position, in order and once, as they are appended. It goes on through
	// failovers and outages, and returns only when ctx ends, or with ErrExpired when it cannot continue without a hole:
	// the log was cut past its position, or replaced.
	Follow(ctx context.Context, after uint64, deliver func(Record)) error

	// Read returns a page of the past, or ErrExpired. A page ends before lost records, and the next call returns a
	// [LostError].
	Read(ctx context.Context, q Query) (Page, error)

	// Span is never out of date: End is at least the position of each append that has returned. It is cheap enough to
	// be asked every second, as a check that the store is there.
	Span(ctx context.Context) (Span, error)

	// Seek returns the position to continue from for the records since a time, as far as they are kept.
	Seek(ctx context.Context, since time.Time) (uint64, error)

	// Declare notes which channels are durable from now on. It replaces the stored [Coverage] by its method With, and
	// returns the result.
	Declare(ctx context.Context, patterns []string) (Coverage, error)
}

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

// Ranged is a [Store] that can end a search early. Comets read backwards by reading ever earlier ranges forwards. That works
// with any store, but without this method each read may search on to the end of the log.
type Ranged interface {
	Store

	// ReadRange is Read for a log that ends at the position upTo, though the page may reach further. Both ends may be
	// positions that were never issued.
	ReadRange(ctx context.Context, q Query, upTo uint64) (Page, error)
}

// Shared is a [Store] that comets with different settings can use together. Comets then do not call Declare, which lets
// the last one to start decide for all. With any other store, they cannot note that a message was not kept.
type Shared interface {
	Store

	// AmendCoverage replaces the stored [Coverage] by the result of amend, and returns that. It may call amend several
	// times. Of two changes at the same moment, one may be lost. Without a change, it is as cheap as Span.
	AmendCoverage(ctx context.Context, amend func(Coverage, Span) Coverage) (Coverage, error)
}
