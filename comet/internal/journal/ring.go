package journal

import (
	"sort"
	"sync"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/store"
)

// The ring covers a failover or a short absence. Its bytes are those of the records and the index; the forms that
// clients have asked for come on top.
const (
	ringAge   = 2 * time.Minute
	ringBytes = 32 << 20
	// maxForms limits an entry's forms. A channel can have hundreds of patterns, and clients choose them.
	maxForms = 4
)

// Entry is a record, with the encodings that its subscribers share.
type Entry struct {
	store.Record
	names []string  // the channel, and the patterns that match it
	added time.Time // to the ring, by this comet's clock

	mu    sync.Mutex
	forms []form // guarded by mu
}

type form struct {
	key   FormKey
	value any
}

func newEntry(r store.Record) *Entry { return &Entry{Record: r, names: bayeux.Covering(r.Channel)} }

// FormKey tells an entry's encodings apart.
type FormKey struct {
	Mark      string // [Cursor.Form]
	HasSender bool
	HasTime   bool
}

// Form returns the entry's encoding with this key. The first caller makes it.
func (e *Entry) Form(key FormKey, encode func() any) any {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, f := range e.forms {
		if f.key == key {
			return f.value
		}
	}
	e.forms = append(e.forms[:min(len(e.forms), maxForms-1)], form{key, encode()})
	return e.forms[len(e.forms)-1].value
}

func (e *Entry) size() int {
	size := len(e.Message) + len(e.User) + 208
	for _, name := range e.names {
		size += len(name) + 24
	}
	return size
}

// Page is a run of the entries for one subscription.
type Page struct {
	Entries []*Entry
	// Through is the position up to which the subscription has had everything after these entries.
	Through uint64
}

// ring holds the newest entries, without a hole. It has no lock.
type ring struct {
	floor, head uint64              // it has all entries after floor, up to head
	byName      map[string][]*Entry // for each channel and pattern, in order; everything is under /**
	bytes       int
	erased      uint64 // it keeps no entries up to this position
}

func newRing(position uint64) ring {
	return ring{floor: position, head: position, byName: map[string][]*Entry{}}
}

// newEntry shares the names of an earlier entry of the same channel, if there is one.
func (r *ring) newEntry(record store.Record) *Entry {
	earlier := r.byName[record.Channel]
	if len(earlier) == 0 {
		return newEntry(record)
	}
	last := earlier[len(earlier)-1]
	record.Channel = last.Channel
	return &Entry{Record: record, names: last.names}
}

func (r *ring) add(e *Entry, now time.Time) {
	e.added, r.head = now, e.Position
	r.bytes += e.size()
	for _, name := range e.names {
		r.byName[name] = append(r.byName[name], e)
	}
	r.trim(now)
}

// trim removes the oldest entries, by age and by bytes, and those that the store may have erased.
func (r *ring) trim(now time.Time) {
	for all := r.byName["/**"]; len(all) > 0; all = r.byName["/**"] {
		e := all[0]
		if r.bytes <= ringBytes && now.Sub(e.added) < ringAge && e.Position > r.erased {
			return
		}
		r.floor = e.Position
		r.bytes -= e.size()
		for _, name := range e.names {
			list := r.byName[name]
			list[0] = nil
			r.byName[name] = list[1:]
			if len(list) == 1 {
				delete(r.byName, name)
			}
		}
	}
}

// page returns at most limit entries, and ends when it has fetchBytes. The position after must not be below the floor.
func (r *ring) page(name string, after uint64, limit int) Page {
	list := r.byName[name]
	list = list[sort.Search(len(list), func(i int) bool { return list[i].Position > after }):]
	through := max(after, r.head)
	n := 0
	for bytes := 0; n < min(len(list), limit) && bytes < fetchBytes; n++ {
		bytes += len(list[n].Message)
	}
	if n < len(list) {
		list, through = list[:n], list[n-1].Position
	}
	return Page{Entries: append([]*Entry(nil), list...), Through: through}
}
