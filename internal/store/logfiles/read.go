package logfiles

import (
	"errors"
	"fmt"
	"os"

	"github.com/halleycomet/halley/internal/store/pack"
)

// readBudget is how many bytes one call of Read looks at, so that no reader holds up the others.
const readBudget = 4 << 20

// Progress is how far a read has come.
type Progress struct {
	// Through is the sequence number to continue after.
	Through uint64
	// Lost means that the read began at a hole, which ends with Through.
	Lost bool
}

// Read calls visit with the records that match a filter, above after and not above upTo, until it returns false. In a
// pack, the messages that do not match are blank. The record's bytes are valid during that call. Read stops before a hole, and may stop earlier. Damage that has not been
// mended is an error, since another node may have the records.
func (l *Log) Read(filter string, after, upTo uint64, visit func(Record) bool) (Progress, error) {
	r := reader{log: l, filter: filter, at: after, upTo: upTo, visit: visit}
	if known := *l.scanned.Load(); known.lastSequence() >= upTo {
		if _, err := r.readBlocks(known); err != nil || r.at > after {
			return Progress{Through: r.at}, err
		}
	}
	// A scan may miss a block while NATS works. So a hole is believed only in a scan that has no flaws.
	noted := l.extent.get()
	all, err := l.scan(noBlock)
	if err != nil {
		return Progress{}, err
	}
	r.upTo = min(upTo, all.lastSequence())
	holeEnd, err := r.readBlocks(all)
	if err != nil || r.at > after || holeEnd <= after {
		return Progress{Through: r.at}, err
	}
	if flaws := l.findFlaws(all, noted); len(flaws) > 0 {
		return Progress{}, errors.New(flaws[0].String())
	}
	return Progress{Through: holeEnd, Lost: true}, nil
}

// reader is one call of Read.
type reader struct {
	log      *Log
	filter   string
	at, upTo uint64
	visit    func(Record) bool
	buffer   []byte
}

// readBlocks advances the reader. If a hole stops it, the result is where that ends.
func (r *reader) readBlocks(all blocks) (holeEnd uint64, err error) {
	key, budget := keyOf(r.filter), readBudget
	for _, b := range all {
		for i := 0; i < len(b.chunks) && r.at < b.last; i++ {
			switch c := &b.chunks[i]; {
			case c.last <= r.at:
			case r.at >= r.upTo || budget <= 0:
				return 0, nil
			case c.first > r.at+1:
				return min(c.first-1, r.upTo), nil
			case !c.subjects.mayHave(key):
				r.at = min(c.last, r.upTo)
			default:
				budget -= c.size
				if err := r.readChunk(b, c); err != nil {
					// The block is damaged, or NATS has rewritten it. A scan tells which.
					_, scanErr := r.log.scan(b.number)
					return 0, errors.Join(err, scanErr)
				}
			}
		}
	}
	return r.upTo, nil
}

func (r *reader) readChunk(b *block, c *chunk) error {
	f, err := os.Open(r.log.blockPath(b.number))
	if err != nil {
		return err
	}
	defer f.Close()
	data, err := readPart(f, c.offset, c.size, &r.buffer)
	if err != nil {
		return err
	}
	checksum := blockChecksum(r.log.stream, b.number)
	for sequence := c.first; sequence <= min(c.last, r.upTo); sequence++ {
		record, ok := parseRecord(data, checksum)
		if !ok || record.placeholder || record.Sequence != sequence {
			return fmt.Errorf("%s has changed at the record %d", f.Name(), sequence)
		}
		data = data[len(record.raw):]
		if sequence <= r.at {
			continue
		}
		r.at = sequence
		if record, ok := record.filtered(r.filter); ok && !r.visit(record) {
			r.upTo = sequence
		}
	}
	return nil
}

// addMessages adds a record's messages to the index of a chunk.
func (c *chunk) addMessages(r Record) {
	c.subjects.addSubject(r.Subject) // A reader of all records also needs a pack that is empty.
	prefix, isPack := pack.CutToken(r.Subject)
	if !isPack {
		c.messages++
		return
	}
	subject := append(make([]byte, 0, 256), prefix...)
	for _, e := range pack.Entries(r.Message) {
		c.messages++
		c.subjects.addSubject(append(subject, e.Subject...))
	}
}

// filtered returns what a filter lets through of a record. The filter for a whole log leaves packs as they are, also empty ones.
func (r Record) filtered(filter string) (_ Record, ok bool) {
	prefix, isPack := pack.CutToken(r.Subject)
	if ok = matchesFilter(filter, r.Subject); !isPack || (ok && isDeep(filter)) {
		return r, ok
	}
	subject := append(make([]byte, 0, 256), prefix...)
	r.Message = pack.Filter(r.Message, func(_ int, e pack.Entry) bool { return matchesFilter(filter, append(subject, e.Subject...)) })
	return r, len(r.Message) > 0
}

// CountMessages returns how many messages the records above after, up to upTo, have.
func (l *Log) CountMessages(after, upTo uint64) (count uint64, err error) {
	all, err := l.scan(noBlock)
	if err != nil {
		return 0, err
	}
	r := reader{log: l, filter: anySubject, at: after, upTo: upTo, visit: func(record Record) bool {
		count += uint64(pack.CountMessages(record.Subject, record.Message))
		return true
	}}
	for _, b := range all {
		for i := range b.chunks {
			switch c := &b.chunks[i]; {
			case c.last <= after || c.first > upTo:
			case c.first > after && c.last <= upTo:
				count += uint64(c.messages)
			default:
				if err := r.readChunk(b, c); err != nil {
					return 0, err
				}
			}
		}
	}
	return count, nil
}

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
