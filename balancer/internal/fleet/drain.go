package fleet

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// KeepsClients reports whether the comet drains with [KeepClients], and for no other reason than that it has left the list.
func (c *Comet) KeepsClients() bool { return c.keepsClients.Load() }

// IsDrainedByAdmin reports whether an order to drain applies to the comet.
func (c *Comet) IsDrainedByAdmin() bool { return c.isDrainedByAdmin.Load() }

// updateKeepsClients is called when the reasons for draining c have changed. The caller holds mu.
func (f *Fleet) updateKeepsClients(c *Comet) {
	c.isDrainedByAdmin.Store(slices.Contains(c.drains, lifecycle.CauseAdmin))
	c.isLeaving.Store(slices.ContainsFunc(c.drains, func(why lifecycle.Cause) bool { return why != lifecycle.CauseAdmin }))
	isShuttingDown := slices.ContainsFunc(c.drains, func(why lifecycle.Cause) bool {
		return why != lifecycle.CauseAdmin && why != lifecycle.CauseUnlisted
	})
	c.keepsClients.Store(len(c.drains) > 0 && !isShuttingDown && f.orderFor(c).Kind == KeepClients)
}

// orderFor returns the order that applies to c. One about another server that had c's URL does not. The caller holds mu.
func (f *Fleet) orderFor(c *Comet) DrainOrder {
	if order := f.orders.find(c.Name); order.isFor(c.label) {
		return order
	}
	return DrainOrder{}
}

// Drain keeps new clients away from all comets of a name, also when they restart, until [Fleet.Undrain]. The latest mode
// counts.
func (f *Fleet) Drain(name string, mode DrainMode) error {
	known := false
	f.update(func() {
		for _, c := range f.comets {
			if c.Name == name {
				known = true
				f.orders.give(name, c.label, mode)
			}
		}
		f.applyOrders()
	})
	if !known {
		return fmt.Errorf("drain: no comet is called %q", name)
	}
	return nil
}

// Undrain takes back [Fleet.Drain]. The error names other reasons for which the comet still drains. If it keeps its
// clients, nothing is then taken back, since they would be moved.
func (f *Fleet) Undrain(name string) error {
	var known, wouldMoveClients bool
	var still []string
	f.update(func() {
		known = f.orders.find(name) != DrainOrder{}
		for _, c := range f.comets {
			if c.Name != name {
				continue
			}
			known = true
			wouldMoveClients = wouldMoveClients || (c.KeepsClients() && slices.Contains(c.drains, lifecycle.CauseUnlisted))
			if !wouldMoveClients && f.orders.find(c.Origin).Drains() {
				f.orders.give(c.Origin, "", NoDrain)
			}
			for _, why := range c.drains {
				if why != lifecycle.CauseAdmin {
					still = append(still, string(why))
				}
			}
		}
		if known && !wouldMoveClients {
			f.orders.give(name, "", NoDrain)
			f.applyOrders()
		}
	})
	switch {
	case !known:
		return fmt.Errorf("undrain %q: no such comet", name)
	case len(still) > 0:
		return fmt.Errorf("undrain %q: still draining: %s", name, strings.Join(still, ", "))
	}
	return nil
}

// AbsentDrains returns the sorted names of the drains that apply to no known comet.
func (f *Fleet) AbsentDrains() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	byName := f.orders.copy().Comets
	for _, c := range f.comets {
		delete(byName, c.Name)
		delete(byName, c.Origin)
	}
	names := []string{}
	for name, order := range byName {
		if order.Drains() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Orders returns the drains and undrains, for the [Fleet.MergeOrders] of another balancer.
func (f *Fleet) Orders() DrainOrders {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.orders.copy()
}

// MergeOrders follows those of another balancer's orders that are later than its own.
func (f *Fleet) MergeOrders(other DrainOrders) (err error) {
	f.update(func() {
		err = f.orders.merge(other)
		f.applyOrders()
	})
	return err
}

// Now reads the clock by which orders are stamped.
func (f *Fleet) Now() Stamp {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.orders.now()
}

// applyOrders brings the comets in line with the orders. A comet that gossips may have got one under its URL, from a
// balancer that knew it only from the list. The caller holds mu.
func (f *Fleet) applyOrders() {
	for _, c := range f.comets {
		f.orders.inherit(c.Name, cmp.Or(c.listedAs, c.Name), c.Origin)
	}
	for _, c := range f.comets {
		f.setDraining(c, lifecycle.CauseAdmin, f.orderFor(c).Drains())
		f.updateKeepsClients(c)
	}
}

// setDraining adds or removes a reason for draining a comet. The caller holds mu.
func (f *Fleet) setDraining(c *Comet, why lifecycle.Cause, is bool) {
	i := slices.Index(c.drains, why)
	if is == (i >= 0) {
		return
	}
	if is {
		c.drains = append(c.drains, why)
		f.updateKeepsClients(c)
		f.applyEvent(c, lifecycle.EventDrain, why)
		return
	}
	c.drains = slices.Delete(c.drains, i, i+1)
	if len(c.drains) == 0 {
		back := lifecycle.CauseUndrained
		if why == lifecycle.CauseGoodbye {
			back = lifecycle.CauseGoodbyeWithdrawn
		}
		f.applyEvent(c, lifecycle.EventUndrain, back)
	}
	f.updateKeepsClients(c)
}
