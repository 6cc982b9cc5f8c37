package mailbox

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
