package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// CometD reads the first of several browser cookies, and denies a session that comes with another than its own.
func TestServerSeesOnlyTheBrowserCookieThatWasRouted(t *testing.T) {
	t.Parallel()
	cs := gossiping(3)
	cookie := sticky.NewCookie(cs[0].NameTag)
	for name, r := range map[string]RoutingKeys{
		"a poll found by its clientId": {ClientID: string(testTag(0)) + "0123456789012345678901"},
		"a poll found by its cookie":   {ClientID: "old"},
		"a handshake":                  {Handshake: true},
		"an upgrade":                   {Upgrade: true},
		"a page":                       {Kind: KindAppRequest},
	} {
		r.Cookie = cookie
		r.SeveralCookies = true
		if d := route(&r, testSnapshot(cs...), testOptions(1)); d.RequestCookie != cookie {
			t.Errorf("%s (%s): got the cookie %q, want %q", name, d.Reason, d.RequestCookie, cookie)
		}
	}
}

func TestOnlyTheLoginServerMayReplaceTheCookiesOfALogin(t *testing.T) {
	t.Parallel()
	pause := func(c *Comet) {
		c.setState(lifecycle.Down)
		c.wasUpBeforeSilence.Store(true)
		c.silentSince.Store(new(time.Now()))
	}
	for name, c := range map[string]struct {
		change        func(loginServer *Comet)
		wantElsewhere bool // for another server than the login server
	}{
		"healthy":         {func(*Comet) {}, true},
		"paused":          {pause, true},
		"after its pause": {func(loginServer *Comet) { pause(loginServer); time.Sleep(MaxPause) }, false},
		"down":            {func(loginServer *Comet) { loginServer.setState(lifecycle.Down) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				cs := listedOnly(2)
				loginServer, other := cs[0], cs[1]
				c.change(loginServer)
				f := newBench(t, nil).fleet
				f.snap.Store(testSnapshot(cs...))
				r := &RoutingKeys{Handshake: true, Login: boundTo(loginServer)}

				if got := f.HasLoginElsewhere(r, other); got != c.wantElsewhere {
					t.Errorf("for the other server: got %t, want %t", got, c.wantElsewhere)
				}
				if f.HasLoginElsewhere(r, loginServer) {
					t.Error("for the home: got true, want false")
				}
			})
		})
	}
}
