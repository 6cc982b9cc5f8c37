package balancer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/halleycomet/halley/balancer/internal/fleet"
)

// Errors returned by [Balancer.Drain] and [Balancer.Undrain].
var (
	// ErrNoSuchComet means that no comet has this name.
	ErrNoSuchComet = errors.New("no comet has that name")
	// ErrLastComet means that no other comet accepts new sessions.
	ErrLastComet = errors.New("no other comet accepts new sessions")
	// ErrSeveralComets means that the name matches several comets.
	ErrSeveralComets = errors.New("the name matches several comets")
	// ErrStillDrains means that the comet still drains for another reason.
	ErrStillDrains = errors.New("the comet is still draining")
)

// Drain takes a comet out of use. It gets no new sessions, and its clients are moved to others at [Config.DrainRate]
// and within [Config.DrainTime], without losing queued messages. The drain applies only to this balancer. It lasts
// until the balancer stops or [Balancer.Undrain] is called, even if the comet restarts.
//
// The name is that of [CometStatus], or anything else that identifies one comet: its Label, URL, host:port, host, port
// or tag. Drain fails with [ErrLastComet] if no other comet accepts new sessions. With force it succeeds, but moves no
// clients until another comet accepts new sessions.
func (b *Balancer) Drain(name string, force bool) error {
	return b.beginDrain(name, force, fleet.MoveClients)
}

// DrainKeepingClients is like [Balancer.Drain], but moves nobody: the comet gets no new users, and keeps the pages and
// sessions of those that it has. A later call of either method replaces the earlier.
func (b *Balancer) DrainKeepingClients(name string, force bool) error {
	return b.beginDrain(name, force, fleet.KeepClients)
}

func (b *Balancer) beginDrain(name string, force bool, mode fleet.DrainMode) error {
	called := name
	name, err := b.cometName(called)
	if err != nil {
		return fmt.Errorf("drain %q: %w", called, err)
	}
	known, others := false, false
	for _, c := range b.fleet.Snapshot().Comets {
		if c.Name == name {
			known = true
		} else if c.Open() {
			others = true
		}
	}
	switch {
	case !known:
		return fmt.Errorf("drain %q: %w", called, noSuchComet(b.Comets()))
	case !others && !force:
		return fmt.Errorf("drain %q: %w", name, ErrLastComet)
	}
	if err := b.fleet.Drain(name, mode); err != nil {
		return fmt.Errorf("drain %q: %w", called, noSuchComet(b.Comets())) // the comet has just been removed
	}
	return nil
}

// Undrain reverts [Balancer.Drain]. Clients that were moved stay where they are. It returns
// [ErrStillDrains] if the comet drains for another reason: it is shutting down, or no longer
// listed.
func (b *Balancer) Undrain(name string) error {
	called := name
	name, err := b.cometName(called)
	if err != nil {
		return fmt.Errorf("undrain %q: %w", called, err)
	}
	if err = b.fleet.Undrain(name); err == nil {
		return nil
	}
	for _, c := range b.fleet.Snapshot().Comets {
		if c.Name == name {
			return fmt.Errorf("%w: %w", ErrStillDrains, err)
		}
	}
	return fmt.Errorf("undrain %q: %w", called, noSuchComet(b.Comets()))
}

// CometsNamed returns the comets with a name, as Comets does. There can be several, since a name
// can have several incarnations. Any name that [Balancer.Drain] accepts can be used.
func (b *Balancer) CometsNamed(name string) []CometStatus {
	name, err := b.cometName(name)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(b.Comets(), func(c CometStatus) bool { return c.Name != name })
}
