package tunnel

import (
	"testing"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

// stoppingOwner is the Owner of a tunnel whose balancer stops.
type stoppingOwner struct{ Owner }

func (stoppingOwner) AwaitsDelivery() bool { return true }

func TestStoppingBalancerTurnsACometsRestartIntoGoingAway(t *testing.T) {
	t.Parallel()
	const applicationCode = 4000
	for sent, want := range map[wsframe.Code]wsframe.Code{wsframe.Restart: wsframe.GoingAway, applicationCode: applicationCode} {
		h, witness := plain.newTunnelWithBarrier(t)
		h.do(func() { h.l.owner = stoppingOwner{witness} })
		bye := wsframe.CloseFrame(sent)
		h.cometSends(bye, len(bye))
		h.expectBytes(h.client, wsframe.CloseFrame(want))
	}
}
