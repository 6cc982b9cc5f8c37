package logfiles

// Span returns the sequence numbers of the first record in the files and of the last, as of the last scan. Without records,
// first is last + 1.
func (l *Log) Span() (first, last uint64) {
	all := *l.scanned.Load()
	if b := all.oldest(); b != nil {
		return b.chunks[0].first, all.lastSequence()
	}
	return all.lastSequence() + 1, all.lastSequence()
}

// Walk calls visit with each record that the last scan has seen, until that fails. It does not scan again, so it fails if one
// of the records is no longer there. It leaves out those at the start of the oldest block that NATS is known to have dropped.
func (l *Log) Walk(visit func(Record) error) (err error) {
	all, excess := *l.scanned.Load(), int64(0)
	if limit := l.readLimits().MaxBytes; limit > 0 {
		excess = all.recordBytes() - limit
	}
	firstKept, _ := l.readIndex()
	r := reader{log: l, filter: anySubject, upTo: all.lastSequence(), visit: func(record Record) bool {
		if excess <= 0 && record.Sequence >= firstKept {
			err = visit(record)
		}
		excess -= int64(len(record.raw))
		return err == nil
	}}
	for _, b := range all {
		for i := 0; i < len(b.chunks) && err == nil; i++ {
			if unreadable := r.readChunk(b, &b.chunks[i]); unreadable != nil {
				return unreadable
			}
		}
	}
	return err
}

// recordBytes returns the size that NATS compares with its limit.
func (bs blocks) recordBytes() (size int64) {
	for _, b := range bs {
		for i := range b.chunks {
			size += int64(b.chunks[i].size)
		}
	}
	return size
}
