// Package mailbox holds the messages of one session, from when they are queued until the client is known to have them.
// It has no goroutines, locks or limits: the session guards its mailbox and keeps it within bounds.
//
// A mailbox is one sequence with cursors. What is confirmed is removed, so the sequence begins at that cursor:
//
//	confirmed       written                        released        end
//	    │ may be resent │ leased ┊ may leave now       │ queued      │
//
// [Mailbox.Release] lets queued messages leave. Then an HTTP answer takes them, or a socket's writer leases them and
// later reports how many it wrote. Leased messages stay in place, and nothing can be taken past them. So no message is
// lost, duplicated or reordered when a client moves to another connection. The [Rule] says when written messages count
// as confirmed.
package mailbox

import (
	"errors"
	"slices"
)

// List is a slice of messages that can add up their sizes, in one indirect call for all of them.
type List[M any] interface {
	~[]M
	Bytes() int
	// Ref and Unref add and remove a reference to each message, and return the memory that this takes or frees.
	Ref() int
	Unref() int
}

// Mailbox is a sequence of messages, which other mailboxes may share. The zero value is empty and confirms AtOnce.
type Mailbox[M comparable, L List[M]] struct {
	items    L
	bytes    int // of items
	written  int // items[:written] await confirmation
	leased   int // so many of the following ones return if the writer does not write them
	released int // items[written:released] may leave
	ledger   *ledger

	unreported int // see Unreported

	reply   M // if not zero, it goes to the next writer ahead of items[replyAt]
	replyAt int32

	rule    Rule
	flow    flow
	urgent  bool // items[released:] are not empty, and should not wait
	writing bool // a writer has a lease
	metered bool
}

// Put appends a message of the given size. Unless it is urgent, it may wait for one that is, or for Flush.
func (b *Mailbox[M, L]) Put(m M, bytes int, urgent bool) {
	b.items = append(b.items, m)
	b.bytes += bytes
	b.ref(b.items[len(b.items)-1:])
	b.urgent = b.urgent || urgent
}

// Flush makes the queued messages urgent, and reports whether there are any.
func (b *Mailbox[M, L]) Flush() bool {
	b.urgent = b.Queued() > 0
	return b.urgent
}

// Len returns the number of messages that are not confirmed.
func (b *Mailbox[M, L]) Len() int { return len(b.items) }

// All returns the messages that are not confirmed. The slice is valid until the mailbox changes.
func (b *Mailbox[M, L]) All() L { return b.items }

// Bytes returns the size of the messages that are not confirmed.
func (b *Mailbox[M, L]) Bytes() int { return b.bytes }

// Leased returns the number of messages that a writer may still give back.
func (b *Mailbox[M, L]) Leased() int { return b.leased }

// Queued returns the number of messages that are not released.
func (b *Mailbox[M, L]) Queued() int { return len(b.items) - b.released }

// Unwritten returns the number and size of the messages that are yet to be written, or to be written again. It
// includes leased ones.
func (b *Mailbox[M, L]) Unwritten() (messages, bytes int) {
	if b.written == 0 {
		return len(b.items), b.bytes
	}
	return len(b.items) - b.written, b.bytes - b.ledger.bytes
}

// Waiting returns the messages that are neither written nor leased. The slice is valid until the mailbox changes.
func (b *Mailbox[M, L]) Waiting() L { return b.items[b.written+b.leased:] }

// Urgent reports whether queued messages should be released now.
func (b *Mailbox[M, L]) Urgent() bool { return b.urgent && b.leased == 0 }

// HasReleased reports whether released messages wait, with none leased ahead of them.
func (b *Mailbox[M, L]) HasReleased() bool { return b.released > b.written && b.leased == 0 }

// Release lets the first n waiting messages leave. The others are queued, even if they were released before, and
// become urgent.
func (b *Mailbox[M, L]) Release(n int) {
	b.released = b.written + b.leased + n
	b.replyAt = min(b.replyAt, int32(b.released))
	b.Flush()
	if b.rule == ByBatch {
		b.ledger.assignBatches(b.released)
	}
}

// SetReply sets a reply that leaves over a socket, ahead of the last n released messages. It replaces one that no
// writer has got. A reply is not one of the messages: it is not counted, and never sent on another connection.
func (b *Mailbox[M, L]) SetReply(reply M, n int) {
	b.reply, b.replyAt = reply, int32(max(b.released-n, b.written+b.leased))
}

func (b *Mailbox[M, L]) hasReply() bool { return b.reply != *new(M) }
func (b *Mailbox[M, L]) dropReply()     { b.reply, b.replyAt = *new(M), 0 }

// CanTake reports whether Take may be called.
func (b *Mailbox[M, L]) CanTake() bool { return b.leased == 0 && b.flow == flowing }

// Take returns the released messages for an HTTP answer, and counts them as written. Since nobody learns whether the
// answer arrives, it has the effects of ConnectionLost.
func (b *Mailbox[M, L]) Take() L {
	taken := b.items[b.written:b.released]
	if b.rule == AtOnce && b.Queued() == 0 {
		b.unref(taken)
		*b = Mailbox[M, L]{writing: b.writing, metered: b.metered, unreported: b.unreported}
		return taken
	}
	taken = slices.Clone(taken)
	b.markWritten(len(taken))
	b.ConnectionLost()
	return taken
}

// Idle reports whether all that was released has been written, including the reply.
func (b *Mailbox[M, L]) Idle() bool { return !b.writing && b.released == b.written && !b.hasReply() }

// CanLease reports whether Lease would append anything.
func (b *Mailbox[M, L]) CanLease() bool { return !b.writing && b.flow == flowing && !b.Idle() }

// Lease appends the released messages and the reply to into. If it appends anything, the caller must call EndLease.
func (b *Mailbox[M, L]) Lease(into L) L {
	if !b.CanLease() {
		return into
	}
	from := b.written
	if b.hasReply() {
		from = int(b.replyAt)
		into = append(append(into, b.items[b.written:from]...), b.reply)
		b.dropReply()
	}
	into = append(into, b.items[from:b.released]...)
	b.writing = true
	if n := b.released - b.written; b.rule == ByBatch {
		b.markWritten(n) // the next batch repeats them anyway, and need not wait for this writer
	} else {
		b.leased = n
	}
	return into
}

// Written notes that the next n messages of the lease have been written. The reply does not count.
func (b *Mailbox[M, L]) Written(n int) {
	n = min(n, b.leased)
	b.leased -= n
	b.markWritten(n)
}

// EndLease takes back the messages that were not written; they are the next to leave.
func (b *Mailbox[M, L]) EndLease() {
	b.leased, b.writing = 0, false
	b.rewindIfResending()
}

// Remove removes the waiting messages that match. It calls match once for each, in order.
func (b *Mailbox[M, L]) Remove(match func(M) bool) {
	kept := b.written + b.leased
	for i := kept; i < len(b.items); i++ {
		if !match(b.items[i]) {
			b.items[kept] = b.items[i]
			if kept < b.released && b.rule == ByBatch {
				b.ledger.batches[kept] = b.ledger.batches[i]
			}
			kept++
			continue
		}
		b.bytes -= b.items[i : i+1].Bytes()
		b.unref(b.items[i : i+1])
		if kept < b.released {
			b.released--
		}
		if kept < int(b.replyAt) {
			b.replyAt--
		}
	}
	b.items = deleteRange(b.items, kept, len(b.items))
	b.urgent = b.urgent && b.Queued() > 0
	if b.rule == ByBatch {
		b.ledger.assignBatches(b.released)
	}
}

// Clear removes everything that is not leased.
func (b *Mailbox[M, L]) Clear() {
	b.dropReply()
	b.removeFirst(b.written)
	b.Remove(func(M) bool { return true })
}

// removeFirst removes n released messages from the front.
func (b *Mailbox[M, L]) removeFirst(n int) {
	if n == 0 {
		return
	}
	bytes := b.bytes
	if n < len(b.items) {
		bytes = b.items[:n].Bytes()
	}
	b.unref(b.items[:n])
	b.items, b.bytes = deleteRange(b.items, 0, n), b.bytes-bytes
	b.written, b.released, b.replyAt = max(b.written-n, 0), b.released-n, max(b.replyAt-int32(n), 0)
	if l := b.ledger; l != nil {
		l.bytes, l.batches = max(l.bytes-bytes, 0), deleteRange(l.batches, 0, min(n, len(l.batches)))
	}
}

// keepCapacity is the largest capacity that an empty mailbox keeps, so that a session that keeps up does not allocate
// for each message.
const keepCapacity = 8

// deleteRange removes s[i:j].
func deleteRange[S ~[]E, E any](s S, i, j int) S {
	switch {
	case j-i == len(s) && cap(s) > keepCapacity:
		return nil
	case j-i == 1 && len(s) == 1: // the usual case, without calls into the runtime
		s[0] = *new(E)
		return s[:0]
	}
	return slices.Delete(s, i, j)
}

// Mailboxes share their messages, so the memory of all mailboxes is less than the sum of their sizes. To measure it, a
// metered mailbox holds a reference to each of its messages, and adds up what taking and dropping references has changed.

// Metered reports whether the mailbox holds references to its messages.
func (b *Mailbox[M, L]) Metered() bool { return b.metered }

// SetMetered takes or drops the references to all messages. A metered mailbox does the same for each message that it
// gains or loses.
func (b *Mailbox[M, L]) SetMetered(metered bool) {
	if metered == b.metered {
		return
	}
	b.unref(b.items)
	b.metered = metered
	b.ref(b.items)
}

// Unreported returns by how many bytes the mailbox has changed the memory in use since the last call of MarkReported.
func (b *Mailbox[M, L]) Unreported() int { return b.unreported }

// MarkReported sets Unreported to zero.
func (b *Mailbox[M, L]) MarkReported() { b.unreported = 0 }

func (b *Mailbox[M, L]) ref(messages L) {
	if b.metered {
		b.unreported += messages.Ref()
	}
}

func (b *Mailbox[M, L]) unref(messages L) {
	if b.metered {
		b.unreported -= messages.Unref()
	}
}

// Progress is how far the messages of a mailbox have come. With them and the rule, it is all that a mailbox without a
// connection has.
type Progress struct {
	Written, Released int
	Suspended         bool
	Batches           []int64
	Sent, Received    int64
}

// Progress returns the progress. No writer may have a lease.
func (b *Mailbox[M, L]) Progress() Progress {
	p := Progress{Written: b.written, Released: b.released, Suspended: b.flow != flowing}
	if l := b.ledger; l != nil {
		p.Batches = slices.Clone(l.batches)
		p.Sent = l.sent
		p.Received = l.received
	}
	return p
}

// KeepFlowing is for a receiver that has not lost its connection after all, so that nothing is resent. It is for ByCount.
func (b *Mailbox[M, L]) KeepFlowing() { b.flow = flowing }

// Continue makes b go on where another mailbox with the same rule has stopped. The messages of that one go before those of
// b, none of which may have been released. After an error, nothing has changed.
func (b *Mailbox[M, L]) Continue(messages L, p Progress) error {
	if b.released > 0 || p.Written < 0 || p.Written > len(messages) || p.Released > len(messages) {
		return errors.New("the progress does not fit the messages")
	}
	next := *b
	next.items = slices.Concat(messages, b.items)
	next.bytes += messages.Bytes()
	next.written = p.Written
	next.released = p.Released
	if b.rule != AtOnce {
		next.ledger = &ledger{bytes: messages[:p.Written].Bytes(), batches: p.Batches, sent: p.Sent, received: p.Received}
	}
	if p.Suspended && b.rule == ByCount {
		next.flow = suspended
	}
	if err := next.Check(); err != nil {
		return err
	}
	*b = next
	b.ref(messages)
	b.Flush()
	return nil
}
