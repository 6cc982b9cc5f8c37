package mailbox

import (
	"fmt"
	"slices"
)

// Check returns an error if the cursors and counts contradict each other or the messages. It is for tests.
func (b *Mailbox[M, L]) Check() error {
	var l ledger
	if b.ledger != nil {
		l = *b.ledger
	}
	next := b.written + b.leased
	switch {
	case b.written < 0 || b.leased < 0 || next > b.released || b.Queued() < 0 || (b.leased > 0 && !b.writing):
		return fmt.Errorf("of %d messages %d are written, %d leased and %d released", b.Len(), b.written, b.leased, b.released)
	case b.hasReply() && (int(b.replyAt) < next || int(b.replyAt) > b.released):
		return fmt.Errorf("the reply is at %d, not from %d to %d", b.replyAt, next, b.released)
	case b.bytes != b.items.Bytes() || l.bytes != b.items[:b.written].Bytes():
		return fmt.Errorf("%d bytes are counted as %d, the written ones as %d", b.items.Bytes(), b.bytes, l.bytes)
	case b.rule == ByBatch && (len(l.batches) != b.released || !slices.IsSorted(l.batches)):
		return fmt.Errorf("%d released messages are of the batches %v", b.released, l.batches)
	case b.rule != ByBatch && int64(b.written) > max(l.sent-l.received, 0):
		return fmt.Errorf("%d messages are kept, and %d are on their way", b.written, l.sent-l.received)
	}
	return nil
}
