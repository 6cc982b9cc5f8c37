package demo

import (
	"errors"
	"fmt"
	"slices"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/cmd/balancer/internal/demopage"
)

// Comets combines the balancer's view of each comet with whether the demo is running it.
func (d *demo) Comets() []demopage.Comet {
	seen := d.balancer.Comets()
	out := make([]demopage.Comet, 0, len(d.nodes))
	for _, n := range d.nodes {
		c := demopage.Comet{Name: n.name, Label: n.name, State: "down", Starts: true}
		if l := n.current(); l != nil {
			c.Running, c.Tag, c.URL, c.Sessions = true, string(l.Server().Tag()), l.URL(), l.Server().Sessions()
			c.State = "unknown"
			for _, s := range seen {
				if s.Tag == c.Tag {
					c.State, c.Drains = s.State, len(s.Drains) > 0
				}
			}
		}
		out = append(out, c)
	}
	return out
}

// tagOfSession asks the comets, because only on Linux does the balancer know where the session of each WebSocket is.
func (d *demo) tagOfSession(clientID string) string {
	for _, n := range d.nodes {
		if l := n.current(); l != nil && l.Server().Session(clientID) != nil {
			return string(l.Server().Tag())
		}
	}
	return ""
}

func (d *demo) findNode(name string) (*node, error) {
	at := slices.IndexFunc(d.nodes, func(n *node) bool { return n.name == name })
	if at < 0 {
		return nil, demopage.ErrNoComet
	}
	return d.nodes[at], nil
}

// Kill stops a comet, resetting all its connections at once.
func (d *demo) Kill(name string) error {
	n, err := d.findNode(name)
	if err != nil {
		return err
	}
	return wrapNotNow(n.kill())
}

// Drain has the balancer move a comet's clients.
func (d *demo) Drain(name string) error {
	if _, err := d.findNode(name); err != nil {
		return err
	}
	return wrapNotNow(d.balancer.Drain(name, false))
}

// Start starts a comet that was killed, and takes back a drain.
func (d *demo) Start(name string) error {
	n, err := d.findNode(name)
	if err != nil {
		return err
	}
	drained := slices.ContainsFunc(d.balancer.CometsNamed(name), func(c balancer.CometStatus) bool { return len(c.Drains) > 0 })
	if drained {
		err = d.balancer.Undrain(name)
	}
	if n.current() != nil && drained {
		return wrapNotNow(err)
	}
	return wrapNotNow(n.start())
}

// wrapNotNow wraps errors that are due to the current state in demopage.ErrNotNow.
func wrapNotNow(err error) error {
	for _, why := range []error{errRunning, errStopped, balancer.ErrLastComet, balancer.ErrStillDrains, balancer.ErrNoSuchComet} {
		if errors.Is(err, why) {
			return fmt.Errorf("%w: %w", demopage.ErrNotNow, why)
		}
	}
	return err
}
