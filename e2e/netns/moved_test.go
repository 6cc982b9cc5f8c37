//go:build e2e

package netns

import (
	"errors"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/site"
)

// A comet is taken off its network and comes back with another address, as a container does
// when another one was started meanwhile.
func TestCometComesBackWithAnotherAddress(t *testing.T) {
	proc.Slow(t)
	s := newNamespaces(t)
	s.Scale(2)
	site.Whole(t, s, "at first")

	moved := s.comets["comet-2"]
	s.move(moved)
	site.Whole(t, s, "when a comet has another address")
	if status := moved.Stop(proc.Patience); status != 0 {
		t.Errorf("the comet left with status %d", status)
	}
}

// A balancer does not end by that, but is a member of the cloud at its new address.
func TestBalancerComesBackWithAnotherAddress(t *testing.T) {
	proc.Slow(t)
	s := newNamespaces(t)
	s.Scale(2)
	site.Whole(t, s, "at first")

	s.move(s.balancer)
	for _, comet := range s.comets {
		comet.says(`"role":"balancer","url":"","gossip":"` + s.balancer.addr + ":")
	}
	s.comets["comet-2"].Stop(proc.Patience)
	s.balancer.says(`"msg":"node left","name":"comet-2"`)
	if status := s.balancer.Stop(proc.Patience); status != 0 {
		t.Errorf("the balancer left with status %d", status)
	}
}

// says waits until a node has logged something.
func (n *node) says(text string) {
	n.t.Helper()
	proc.Until(n.t, proc.Patience, n.Name+" says "+text, func() error {
		if !strings.Contains(n.Log(), text) {
			return errors.New("it does not")
		}
		return nil
	})
}

// move takes a node off the network and puts it back with another address.
func (s *namespaces) move(n *node) {
	s.t.Helper()
	s.network.unplug(n.namespace)
	n.addr = s.network.plug(n.namespace)
	s.announce()
}
