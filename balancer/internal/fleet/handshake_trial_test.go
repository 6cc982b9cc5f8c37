package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// getsTrial reports whether the request becomes a trial from any of many addresses.
func (b *testFleet) getsTrial(r RoutingKeys) bool {
	for i := range 50 {
		r.IP = testIP(i)
		if b.fleet.Route(&r).IsTrial {
			return true
		}
	}
	return false
}

func TestTrialTakesNoBrowserFromAnotherServer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, []string{"http://c0", "http://c1 name=well"})
		b.avoidFirst()
		b.after(minTrialPause)
		well := b.comet("c1:80")
		for _, keys := range []RoutingKeys{
			{Handshake: true, Login: boundTo(well)},
			{Handshake: true, Login: Login{Route: "well", HasCookies: true}},
			{Handshake: true, Cookie: sticky.NewCookie(well.NameTag)},
			{Handshake: true, FurtherPath: true},
			{Upgrade: true, CanReattach: true, Rehandshake: true},
		} {
			if b.getsTrial(keys) {
				t.Errorf("%+v was used for a trial", keys)
			}
		}
		if !b.getsTrial(RoutingKeys{Handshake: true}) {
			t.Error("a new browser got no trial")
		}
	})
}

func TestDrainingOrSilentServerGetsNoTrial(t *testing.T) {
	t.Parallel()
	for _, check := range []error{errLeaving, errSilent} {
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(2))
			b.avoidFirst()
			b.after(minTrialPause)
			b.fails("c0:80", check)
			b.after(3500 * time.Millisecond)
			if b.getsTrial(RoutingKeys{Handshake: true}) {
				t.Errorf("a server that is %v got a trial", check)
			}
		})
	}
}

func TestOnlyANewSuccessEndsAvoidance(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		earlier := b.fleet.BeginHandshake(b.comet("c0:80"), testClient(1), 0)
		sick := b.avoidFirst()
		earlier.End(HandshakeAccepted)
		b.want("c0:80", lifecycle.Suspect)
		b.handshakes("c0:80", HandshakeDenied, 1)
		b.want("c0:80", lifecycle.Suspect)
		late := b.fleet.BeginHandshake(sick, testClient(1), 0)
		b.after(handshakeTimeout)
		late.End(HandshakeAccepted)
		b.want("c0:80", lifecycle.Suspect)
		b.handshakes("c0:80", HandshakeAccepted, 1)
		b.want("c0:80", lifecycle.Healthy)
	})
}

func TestTrialsKeepBackingOffAfterARelapse(t *testing.T) {
	t.Parallel()
	for wellFor, isDue := range map[time.Duration]bool{time.Second: false, 2 * time.Minute: true} {
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(2))
			b.avoidFirst()
			b.handshakes("c0:80", HandshakeAccepted, 1)
			b.after(wellFor)
			b.avoidFirst()
			b.after(minTrialPause)
			if got := b.getsTrial(RoutingKeys{Handshake: true}); got != isDue {
				t.Errorf("after %v in service, a trial follows the shortest pause: %v, want %v", wellFor, got, isDue)
			}
		})
	}
}
