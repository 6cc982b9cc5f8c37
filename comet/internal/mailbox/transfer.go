package mailbox

import (
	"errors"
	"slices"
)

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
