package cluster

import (
	"errors"
	"fmt"
	"slices"

	"github.com/halleycomet/halley/internal/net/testhook"
)

func init() { testhook.RegisterCheck((*Cluster).consistencyCheck) }

// consistencyCheck reports contradictions in the membership state. Tests call it only before or after
// Run, because the updater owns the table during Run.
func (c *Cluster) consistencyCheck() error {
	errs := []error{c.table.checkConsistency(), c.hub.checkConsistency()}
	if want := c.table.buildView(); !slices.Equal(c.View().Nodes, want.Nodes) {
		errs = append(errs, fmt.Errorf("the view has %v, and the table %v", c.View().Nodes, want.Nodes))
	}
	if g := c.list.Load(); g != nil {
		errs = append(errs, g.transport.checkConsistency())
	}
	return errors.Join(errs...)
}

// checkConsistency checks the live and the departed incarnations against each other.
func (t *table) checkConsistency() error {
	var errs []error
	wrong := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }

	for member, n := range t.live {
		if n.memberName() != member || !n.State.Live() {
			wrong("%s lives as %s, %v", member, n.memberName(), n.State)
		}
	}
	gone := make(map[string]bool, len(t.gone))
	for _, n := range t.gone {
		member := n.memberName()
		if _, lives := t.live[member]; lives || gone[member] || n.State.Live() {
			wrong("%s, %v, is gone twice, or lives as well", member, n.State)
		}
		gone[member] = true
	}
	if len(t.gone) > t.limit {
		wrong("%d gone ones are remembered, of %d", len(t.gone), t.limit)
	}
	for pair := range t.duplicates {
		a, aLives := t.live[pair.a]
		b, bLives := t.live[pair.b]
		if !aLives || !bLives || !a.sameNode(&b) || pair.a == pair.b {
			wrong("%s and %s are no live incarnations of one node", pair.a, pair.b)
		}
	}
	return errors.Join(errs...)
}

func (h *viewHub) checkConsistency() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := len(h.watchers); h.closed && n > 0 {
		return fmt.Errorf("%d watchers wait for views after the end", n)
	}
	return nil
}

func (t *transport) checkConsistency() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	inbound := 0
	for conn := range t.conns {
		if conn.inbound {
			inbound++
		}
	}
	if inbound != t.inbound || inbound > t.maxStreams {
		return fmt.Errorf("%d streams are open, %d are counted, and %d allowed", inbound, t.inbound, t.maxStreams)
	}
	return nil
}
