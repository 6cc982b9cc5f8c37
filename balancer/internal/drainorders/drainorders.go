// Package drainorders keeps the operator's latest order about each comet, in a form that balancers can merge: those that
// have exchanged their books have the same orders, whatever the sequence of the exchanges.
//
// Orders are stamped by a clock that starts at the machine's time, runs steadily, and jumps ahead to any later clock
// that it meets. So balancers that have met agree on which order is the later, even while they are cut off from each
// other, and however their machines' clocks are set.
//
// The package has no goroutines and no locks.
package drainorders

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// Limit is how many drains a book keeps, and how many undrains. Beyond it the oldest is forgotten.
	Limit = 1024
	// maxName has room for a URL with the longest host name.
	maxName = 300
	// maxStamp keeps a clock far from overflowing.
	maxStamp = 1 << 62
)

// Stamp is a time on the balancers' clock, in microseconds.
type Stamp int64

// Add returns the time d after s.
func (s Stamp) Add(d time.Duration) Stamp { return s + Stamp(d.Microseconds()) }

// Kind says what was ordered.
type Kind uint8

const (
	// Undrain puts the comet to use. It is kept so that an older drain cannot come back.
	Undrain Kind = iota
	// Keep sends it no new users.
	Keep
	// Move also moves its clients away.
	Move
)

// Order is an order about one comet. The zero value stands for none.
type Order struct {
	Kind Kind  `json:"kind"`
	At   Stamp `json:"at"`
	// Former is the name under which the comet was drained first, if that is another.
	Former string `json:"former,omitempty"`
	// Label is what the server list called the comet when it was drained, if anything.
	Label string `json:"label,omitempty"`
}

// Drains reports whether the comet is out of use.
func (o Order) Drains() bool { return o.Kind != Undrain }

// IsFor reports whether the order is about the comet with this label. A listed comet's order is kept under its URL, which
// may pass to another server. Only two labels that differ show that.
func (o Order) IsFor(label string) bool {
	return o.Label == "" || label == "" || strings.EqualFold(o.Label, label)
}

// IsSame reports whether two orders stem from one command. A balancer of 0.11.0 repeats an order without its label.
func (o Order) IsSame(other Order) bool { return o.At == other.At && o.Kind == other.Kind }

func (o Order) compare(other Order) int {
	return cmp.Or(cmp.Compare(o.At, other.At), cmp.Compare(o.Kind, other.Kind), cmp.Compare(o.Former, other.Former), cmp.Compare(o.Label, other.Label))
}

// Copy is what one book tells another.
type Copy struct {
	// Clock is when the copy was made. A later copy of the same book has a higher value.
	Clock Stamp `json:"clock"`
	// Comets has the orders by the name of their comet.
	Comets map[string]Order `json:"comets,omitempty"`
}

// Book holds the orders and the clock.
type Book struct {
	comets map[string]Order
	clock  Stamp     // the clock's value at setAt
	setAt  time.Time // only its monotonic part counts
	last   Stamp     // the highest stamp that was given out or seen
}

// NewBook returns an empty book whose clock starts at the given time.
func NewBook(start time.Time) *Book {
	return &Book{comets: map[string]Order{}, clock: Stamp(start.UnixMicro()), setAt: time.Now()}
}

// Now returns a stamp that is higher than all that the book has given out or seen.
func (b *Book) Now() Stamp {
	b.last = max(b.last+1, b.clock.Add(time.Since(b.setAt)))
	return b.last
}

// Find returns the order about a comet.
func (b *Book) Find(name string) Order { return b.comets[name] }

// Give enters a new order. An undrain also ends the drain that the comet has inherited, under its former name.
func (b *Book) Give(name, label string, kind Kind) {
	order := Order{Kind: kind, At: b.Now(), Label: label}
	former := b.comets[name].Former
	if order.Drains() {
		order.Former = former
	} else if b.comets[former].Drains() && b.comets[former].At <= b.comets[name].At {
		b.comets[former] = order
	}
	b.comets[name] = order
	b.forgetOldest()
}

// Inherit gives a comet the order that it got under another name, if that is for its label and is the later one.
func (b *Book) Inherit(name, label, from string) {
	order := b.comets[from]
	if order.Drains() && name != from {
		order.Former = from
	}
	if order.IsFor(label) && b.storeIfNewer(name, order) {
		b.forgetOldest()
	}
}

// Copy returns the book's content.
func (b *Book) Copy() Copy { return Copy{b.Now(), maps.Clone(b.comets)} }

var errInvalid = errors.New("orders: a name, a time or their number is out of range")

// Merge takes over the orders of c that are later than the book's. An invalid copy changes nothing.
func (b *Book) Merge(c Copy) error {
	if c.Clock > maxStamp || len(c.Comets) > 2*Limit {
		return errInvalid
	}
	for name, o := range c.Comets {
		if max(len(name), len(o.Former), len(o.Label)) > maxName || o.At <= 0 || o.At > c.Clock {
			return errInvalid
		}
	}
	if c.Clock > b.Now() {
		b.clock, b.last, b.setAt = c.Clock, c.Clock, time.Now()
	}
	for name, o := range c.Comets {
		b.storeIfNewer(name, o)
	}
	b.forgetOldest()
	return nil
}

func (b *Book) storeIfNewer(name string, o Order) (kept bool) {
	if o.compare(b.comets[name]) <= 0 {
		return false
	}
	b.comets[name] = o
	return true
}

// forgetOldest limits drains and undrains separately, so that neither can crowd out the other.
func (b *Book) forgetOldest() {
	if len(b.comets) <= Limit {
		return
	}
	newestFirst := slices.SortedFunc(maps.Keys(b.comets), func(x, y string) int {
		return cmp.Or(b.comets[y].compare(b.comets[x]), cmp.Compare(x, y))
	})
	count := map[bool]int{}
	for _, name := range newestFirst {
		drains := b.comets[name].Drains()
		count[drains]++
		if count[drains] > Limit {
			delete(b.comets, name)
		}
	}
}
