package strictdns

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Docker responds with SERVFAIL for the name of a stopped container.
func TestStoppedContainersAddressIsNotDialled(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, r := newSite(t, "app. 0 A 192.0.2.1", "app.shop.test. 0 A 192.0.2.1")
		mustDial := func(when, name, want string) {
			t.Helper()
			if got := dialed(t.Context(), r, name); got != want {
				t.Errorf("%s, %s: dialled %s, want %s", name, when, got, want)
			}
		}
		mustDial("while it runs", "app", "192.0.2.1:80")
		mustDial("while it runs", "app.shop.test", "192.0.2.1:80")
		server.Fail("AAAA", 0)
		mustDial("while only one query fails", "app", "192.0.2.1:80")
		server.Fail("A", LookupTimeout)
		for range 2 {
			mustDial("while a query times out", "app", "192.0.2.1:80")
			time.Sleep(10 * LookupTimeout)
		}
		server.Recover()
		server.FailAll()
		mustDial("after SERVFAIL", "app", "failed")
		mustDial("after SERVFAIL", "app.shop.test", "192.0.2.1:80")
		server.Recover()
		server.SetZone(t, "app. 0 A 192.0.2.2")
		mustDial("when it runs again", "app", "192.0.2.2:80")
	})
}

// The balancer uses a Resolver in this way.
func TestFailedQueryKeepsTheKnownAddresses(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, r := newSite(t, own)
		r.KeepIfUnknown = true
		mustResolve := func(when, want string) {
			t.Helper()
			if got, err := r.Resolve(t.Context(), "app", time.Second, netip.Addr{}); fmt.Sprint(got) != want {
				t.Fatalf("%s: got %v (%v), want %s", when, got, err, want)
			}
		}
		server.Fail("AAAA", 0)
		mustResolve("with a query that has always failed", "[192.0.2.1]")
		server.Recover()
		mustResolve("without a failure", "[192.0.2.1]")
		server.SetZone(t, stranger)
		mustResolve("while the name is unknown", "[192.0.2.1]")
		server.Fail("AAAA", 0)
		mustResolve("with a query that fails again", "[192.0.2.1]")
		r.Forget("app", netip.MustParseAddr("192.0.2.1"))
		mustResolve("after a refusal", "[]")
		server.SetZone(t, own, stranger)
		mustResolve("when a partial answer has the refused address", "[192.0.2.1]")
		server.SetZone(t, moved, stranger)
		server.Recover()
		mustResolve("after the failure", "[192.0.2.2]")
	})
}
