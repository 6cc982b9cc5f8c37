package balancer

import (
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/reply"
	"github.com/halleycomet/halley/balancer/internal/wssession"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// Otherwise the client could go on through another balancer, without its subscription.
func TestSubscribeThatIsRefusedOnAWebSocketEndsTheSessionAtItsComet(t *testing.T) {
	withReluctantComet(t, 0, func(t *testing.T, b *testBalancer, c *reluctantComet) {
		end := movewire.Request{Key: reluctantKey, Verb: movewire.End, ClientID: c.clientID()}
		var endings atomic.Int64
		c.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get(movewire.Header) == end.String() {
				endings.Add(1)
			}
			io.WriteString(w, "{}")
		})
		for channel, want := range map[string]int64{bayeux.MetaSubscribe: 1, bayeux.MetaConnect: 0, "/chat": 0} {
			frame := wsframe.Masked(wsframe.Message{Op: wsframe.OpText, Payload: fmt.Appendf(nil, `[{"channel":%q,"clientId":%q}]`, channel, end.ClientID)})
			s := &webSocket{b: b.Balancer, targetSession: end.ClientID}
			negotiated, _ := wsframe.ReadNegotiated("")
			s.dialogue, _ = wssession.New(negotiated)
			s.refuseFrames(append(frame, frame...), reply.TryAgain)
			if got := endings.Swap(0); got != want {
				t.Errorf("%s: the comet got %d orders to end the session, want %d", channel, got, want)
			}
		}
	})
}
