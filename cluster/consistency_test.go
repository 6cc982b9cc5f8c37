package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// The consistency check, which the other tests rely on, detects corrupted state.
func TestConsistencyCheck(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		n := start(t, net, testConfig("a", "1"))
		n.end()
		other := tableNode("b", "1", 1)
		for _, c := range []struct {
			want   string
			damage func() (repair func())
		}{
			{"b/1 lives as b/1, failed", func() func() {
				n.table.live["b/1"] = Node{Name: "b", Tag: "1", State: Failed}
				return func() { delete(n.table.live, "b/1") }
			}},
			{"gone twice, or lives as well", func() func() {
				gone := other
				gone.State = Left
				n.table.gone = append(n.table.gone, gone, gone)
				return func() { n.table.gone = n.table.gone[:len(n.table.gone)-2] }
			}},
			{"gone ones are remembered", func() func() {
				limit := n.table.limit
				n.table.limit = -1
				return func() { n.table.limit = limit }
			}},
			{"no live incarnations of one node", func() func() {
				n.table.duplicates[duplicate{"a/1", "b/1"}] = time.Time{}
				return func() { clear(n.table.duplicates) }
			}},
			{"the view has", func() func() {
				n.table.live["b/1"] = other
				return func() { delete(n.table.live, "b/1") }
			}},
			{"watchers wait for views", func() func() {
				n.hub.watchers[nil] = nil
				return func() { clear(n.hub.watchers) }
			}},
			{"streams are open", func() func() {
				n.list.Load().transport.inbound++
				return func() { n.list.Load().transport.inbound-- }
			}},
		} {
			repair := c.damage()
			if err := n.consistencyCheck(); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: found %v", c.want, err)
			}
			repair()
		}
	})
}
