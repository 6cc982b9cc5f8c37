package fleet

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"
)

// This file keeps the operator's latest order about each comet, in a form that balancers can merge: those that have exchanged their
// books have the same orders, whatever the sequence of the exchanges.
//
// Orders are stamped by a clock that starts at the machine's time, runs steadily, and jumps ahead to any later clock that it meets.
// So balancers that have met agree on which order is the later, even while they are cut off from each other, and however their
// machines' clocks are set.

const (
	// MaxOrders is how many drains a book keeps, and how many undrains. Beyond it the oldest is forgotten.
	MaxOrders = 1024
	// maxOrderName has room for a URL with the longest host name.
	maxOrderName = 300
	// maxStamp keeps a clock far from overflowing.
	maxStamp = 1 << 62
)

// Stamp is a time on the balancers' clock, in microseconds.
type Stamp int64

// Add returns the time d after s.
func (s Stamp) Add(d time.Duration) Stamp { return s + Stamp(d.Microseconds()) }

// DrainMode says what the admin has ordered for a comet and its clients.
type DrainMode uint8

const (
	// NoDrain puts the comet to use. It is kept so that an older drain cannot come back.
	NoDrain DrainMode = iota
	// KeepClients sends it no new users. Its clients stay, and may begin new sessions there.
	KeepClients
	// MoveClients also has its clients moved to other comets.
	MoveClients
)

// DrainOrder is an order about one comet. The zero value stands for none.
type DrainOrder struct {
	Kind DrainMode `json:"kind"`
	At   Stamp     `json:"at"`
	// Former is the name under which the comet was drained first, if that is another.
	Former string `json:"former,omitempty"`
	// Label is what the server list called the comet when it was drained, if anything.
	Label string `json:"label,omitempty"`
}

// Drains reports whether the comet is out of use.
func (o DrainOrder) Drains() bool { return o.Kind != NoDrain }

// isFor reports whether the order is about the comet with this label. A listed comet's order is kept under its URL, which
// may pass to another server. Only two labels that differ show that.
func (o DrainOrder) isFor(label string) bool {
	return o.Label == "" || label == "" || strings.EqualFold(o.Label, label)
}

// IsSame reports whether two orders stem from one command. A balancer of 0.11.0 repeats an order without its label.
func (o DrainOrder) IsSame(other DrainOrder) bool { return o.At == other.At && o.Kind == other.Kind }

func (o DrainOrder) compare(other DrainOrder) int {
	return cmp.Or(cmp.Compare(o.At, other.At), cmp.Compare(o.Kind, other.Kind), cmp.Compare(o.Former, other.Former), cmp.Compare(o.Label, other.Label))
}

// DrainOrders is what one book tells another.
type DrainOrders struct {
	// Clock is when the copy was made. A later copy of the same book has a higher value.
	Clock Stamp `json:"clock"`
	// Comets has the orders by the name of their comet.
	Comets map[string]DrainOrder `json:"comets,omitempty"`
}

// orderBook holds the orders and the clock. It has no lock of its own.
type orderBook struct {
	comets map[string]DrainOrder
	clock  Stamp     // the clock's value at setAt
	setAt  time.Time // only its monotonic part counts
	last   Stamp     // the highest stamp that was given out or seen
}

// newOrderBook returns an empty book whose clock starts at the given time.
func newOrderBook(start time.Time) *orderBook {
	return &orderBook{comets: map[string]DrainOrder{}, clock: Stamp(start.UnixMicro()), setAt: time.Now()}
}

// now returns a stamp that is higher than all that the book has given out or seen.
func (b *orderBook) now() Stamp {
	b.last = max(b.last+1, b.clock.Add(time.Since(b.setAt)))
	return b.last
}

// find returns the order about a comet.
func (b *orderBook) find(name string) DrainOrder { return b.comets[name] }

// give enters a new order. An undrain also ends the drain that the comet has inherited, under its former name.
func (b *orderBook) give(name, label string, kind DrainMode) {
	order := DrainOrder{Kind: kind, At: b.now(), Label: label}
	former := b.comets[name].Former
	if order.Drains() {
		order.Former = former
	} else if b.comets[former].Drains() && b.comets[former].At <= b.comets[name].At {
		b.comets[former] = order
	}
	b.comets[name] = order
	b.forgetOldest()
}

// inherit gives a comet the order that it got under another name, if that is for its label and is the later one.
func (b *orderBook) inherit(name, label, from string) {
	order := b.comets[from]
	if order.Drains() && name != from {
		order.Former = from
	}
	if order.isFor(label) && b.storeIfNewer(name, order) {
		b.forgetOldest()
	}
}

// copy returns the book's content.
func (b *orderBook) copy() DrainOrders { return DrainOrders{b.now(), maps.Clone(b.comets)} }

var errInvalidOrders = errors.New("orders: a name, a time or their number is out of range")

// merge takes over the orders of c that are later than the book's. An invalid copy changes nothing.
func (b *orderBook) merge(c DrainOrders) error {
	if c.Clock > maxStamp || len(c.Comets) > 2*MaxOrders {
		return errInvalidOrders
	}
	for name, o := range c.Comets {
		if max(len(name), len(o.Former), len(o.Label)) > maxOrderName || o.At <= 0 || o.At > c.Clock {
			return errInvalidOrders
		}
	}
	if c.Clock > b.now() {
		b.clock, b.last, b.setAt = c.Clock, c.Clock, time.Now()
	}
	for name, o := range c.Comets {
		b.storeIfNewer(name, o)
	}
	b.forgetOldest()
	return nil
}

func (b *orderBook) storeIfNewer(name string, o DrainOrder) (kept bool) {
	if o.compare(b.comets[name]) <= 0 {
		return false
	}
	b.comets[name] = o
	return true
}

// forgetOldest limits drains and undrains separately, so that neither can crowd out the other.
func (b *orderBook) forgetOldest() {
	if len(b.comets) <= MaxOrders {
		return
	}
	newestFirst := slices.SortedFunc(maps.Keys(b.comets), func(x, y string) int {
		return cmp.Or(b.comets[y].compare(b.comets[x]), cmp.Compare(x, y))
	})
	count := map[bool]int{}
	for _, name := range newestFirst {
		drains := b.comets[name].Drains()
		count[drains]++
		if count[drains] > MaxOrders {
			delete(b.comets, name)
		}
	}
}
