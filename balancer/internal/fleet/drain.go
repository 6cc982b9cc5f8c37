package fleet

import (
	"fmt"
	"slices"
	"strings"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// Drain keeps new sessions away from all comets of a name, also when they restart, until [Fleet.Undrain].
func (f *Fleet) Drain(name string) error {
	known := false
	f.update(func() {
		for _, c := range f.comets {
			if c.Name == name {
				known = true
				f.setDraining(c, lifecycle.CauseAdmin, true)
			}
		}
		if known {
			f.drained[name] = true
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
		was = f.drained[name]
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
		f.transition(c, lifecycle.EventDrain, why)
		return
	}
	if c.drains = slices.Delete(c.drains, i, i+1); len(c.drains) == 0 {
		back := lifecycle.CauseUndrained
		if why == lifecycle.CauseGoodbye {
			back = lifecycle.CauseBack
		}
		f.transition(c, lifecycle.EventUndrain, back)
	}
}
