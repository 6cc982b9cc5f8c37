package fleet

import (
	"fmt"
	"slices"
	"strings"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// DrainMode says what becomes of the clients of a comet that the admin drains.
type DrainMode uint8

const (
	// MoveClients has them moved to other comets.
	MoveClients DrainMode = iota
	// KeepClients lets them stay, and begin new sessions there.
	KeepClients
)

// KeepsClients reports whether the comet drains with [KeepClients], and for no other reason.
func (c *Comet) KeepsClients() bool { return c.keepsClients.Load() }

// updateKeeps is called when the reasons for draining c have changed. The caller holds mu.
func (f *Fleet) updateKeeps(c *Comet) {
	c.keepsClients.Store(len(c.drains) == 1 && f.drained[c.Name] == KeepClients)
}

// Drain keeps new clients away from all comets of a name, also when they restart, until [Fleet.Undrain]. The latest mode
// counts.
func (f *Fleet) Drain(name string, mode DrainMode) error {
	known := false
	f.update(func() {
		for _, c := range f.comets {
			if c.Name == name {
				known, f.drained[name] = true, mode
				f.setDraining(c, lifecycle.CauseAdmin, true)
				f.updateKeeps(c)
			}
		}
	})
	if !known {
		return fmt.Errorf("drain: no comet is called %q", name)
	}
	return nil
}

// Undrain takes back [Fleet.Drain]. The error names other reasons for which the comet still drains.
func (f *Fleet) Undrain(name string) error {
	var known, was bool
	var still []string
	f.update(func() {
		_, was = f.drained[name]
		delete(f.drained, name)
		for _, c := range f.comets {
			if c.Name != name {
				continue
			}
			known = true
			f.setDraining(c, lifecycle.CauseAdmin, false)
			for _, other := range c.drains {
				still = append(still, string(other))
			}
		}
	})
	switch {
	case !known && !was:
		return fmt.Errorf("undrain %q: no such comet", name)
	case len(still) > 0:
		return fmt.Errorf("undrain %q: still draining: %s", name, strings.Join(still, ", "))
	}
	return nil
}

// setDraining adds or removes a reason for draining a comet. The caller holds mu.
func (f *Fleet) setDraining(c *Comet, why lifecycle.Cause, is bool) {
	i := slices.Index(c.drains, why)
	if is == (i >= 0) {
		return
	}
	if is {
		c.drains = append(c.drains, why)
		f.updateKeeps(c)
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
	f.updateKeeps(c)
}
