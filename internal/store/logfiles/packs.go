package logfiles

import "github.com/halleycomet/halley/internal/store/pack"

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
