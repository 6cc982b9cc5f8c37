package oort

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/cluster"
)

// Isolated returns an error while [Config.Static] names other comets, and none is linked with this one in both
// directions. A link that is new, or has just broken, gets five seconds. The text is one line with no address and
// nothing that a peer has sent, so anybody may see it.
func (c *Cloud) Isolated() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var reasons []string
	for _, l := range c.links {
		if !l.static || l.state == Closed {
			continue
		}
		l = cmp.Or(l.duplicateOf, l)
		if l.isTwoWay() || time.Since(l.unjoinedSince) < unjoinedGrace || time.Since(l.goodbyeAt) < unjoinedGrace {
			return nil
		}
		reasons = append(reasons, missingTexts[explainMissingLink(&cluster.Node{}, l).reason])
	}
	if len(reasons) == 0 {
		return nil
	}
	slices.Sort(reasons)
	return fmt.Errorf("linked with none of its oort servers (%s)", strings.Join(slices.Compact(reasons), " / "))
}
