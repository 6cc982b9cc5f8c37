package balancer

import (
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/reply"
	"github.com/halleycomet/halley/bayeux"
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
			messages, err := bayeux.Parse(fmt.Appendf(nil, `[{"channel":%q,"clientId":%q}]`, channel, end.ClientID))
			if err != nil {
				t.Fatal(err)
			}
			b.refuseOnSocket(messages, reply.TryAgain)
			if got := endings.Swap(0); got != want {
				t.Errorf("%s: the comet got %d orders to end the session, want %d", channel, got, want)
			}
		}
	})
}
