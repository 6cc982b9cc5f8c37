package balancer

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestClientThatLeavesWhileBehindLosesItsSession(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		scene   *burstScene
		isFull  bool
		mustEnd bool
	}{
		"behind":          {scene: &burstScene{messages: 5000}, mustEnd: true},
		"behind, opaque":  {scene: &burstScene{messages: 5000, cookie: strings.Repeat("x", maxUpgrade)}, mustEnd: true},
		"lacking nothing": {scene: &burstScene{}},
		"acknowledging":   {scene: &burstScene{messages: 5000, ext: `"ack":1`}},
		"too many":        {scene: &burstScene{messages: 5000}, isFull: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				b, conn := c.scene.start(t)
				others := int64(maxPendingEndings - 1)
				if c.isFull {
					others++
				}
				b.endings.pending.Add(others)
				defer b.endings.pending.Add(-others)
				conn.Close()
				b.until("the tunnel and the order have ended", func() bool { return b.tunnels.Len() == 0 && b.endings.pending.Load() == others })
				c.scene.expectEnded(t, c.mustEnd)
			})
		})
	}
}
