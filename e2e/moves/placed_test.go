//go:build e2e

package moves

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/testenv"
	"github.com/halleycomet/halley/internal/tlstest"
)

// Clients behind one address, whose first socket brings no cookie, are spread over the comets, and spread again when
// one of these dies.
func TestOneAddressIsSpread(t *testing.T) {
	t.Parallel() // it mostly waits
	const clients = 9
	s := open(t, 3)
	s.knows(0)
	// A client goes to the less loaded of two comets. The ninth may find four on both.
	h := peer.StartMany(t, "node8", tlstest.New(t))
	all := s.enter(h, "node8", clients-1)
	if n := len(fullest(all)); n > 4 {
		t.Errorf("%d of %d clients of one address are on one comet of three, want 4 at most", n, len(all))
	}
	all = append(all, s.enter(h, "node8", 1)...)
	most := fullest(all)
	s.knows(clients)
	before := marks(all)
	s.comets[s.owner(most[0])].Kill()
	for _, c := range most {
		c.Handshaken(proc.Patience, before[c])
	}
	if n := len(fullest(all)); n > 5 {
		t.Errorf("%d of %d clients of one address are on one comet of the two that are left, want 5 at most", n, clients)
	}
}

// Faye opens its socket before it has a session, and nobody repeats its first subscribe if that is refused.
func TestFirstSubscribeOfFaye(t *testing.T) {
	t.Parallel()
	s := open(t, 3)
	h, talker := peer.StartMany(t, "faye", tlstest.New(t)), wire.New(t, s.comets[0].URL())
	talker.MustHandshake()
	for _, place := range []string{"auto", "load"} {
		t.Run(place, func(t *testing.T) {
			front := s.cloud.Balancer("balancer-"+place, "--place", place)
			for _, m := range s.comets {
				front.Takes(m.Name)
			}
			clients, began := testenv.Clients(50), time.Now()
			s.door = cut.New(t, front.Listen)
			all := s.bring(h, "faye", clients)
			refused := 0
			for _, c := range all {
				if first := answered(t, c); !first.OK {
					refused++
					t.Logf("%s: %s", c.Name, first.Error)
				}
			}
			if refused > 0 {
				t.Fatalf("%d of %d clients were refused their first subscribe", refused, clients)
			}
			talker.MustPublish(news, `"hello"`)
			for _, c := range all {
				c.Message(proc.Patience, 0, news, `"hello"`)
				if n := c.Times("handshake"); n != 1 {
					t.Errorf("%s made %d handshakes:%s", c.Name, n, story(c, 0, began))
				}
			}
			t.Logf("%d of %d clients are on one comet", len(fullest(all)), clients)
		})
	}
}

// answered waits until a client has an answer to its first subscribe.
func answered(t *testing.T, c *peer.Client) (first peer.Event) {
	t.Helper()
	proc.Until(t, proc.Patience, c.Name+" has an answer to its subscribe", func() error {
		for _, e := range c.All() {
			if first = e; e.Event == "subscribed" {
				return nil
			}
		}
		return still{c, 0, time.Now()}
	})
	return first
}
