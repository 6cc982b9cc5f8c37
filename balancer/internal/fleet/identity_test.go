package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// wantNoRequestsAt checks that no kind of request leads to a comet, not even for want of another.
func (b *testFleet) wantNoRequestsAt(c *Comet) {
	b.t.Helper()
	for _, keys := range []RoutingKeys{{Handshake: true}, {Upgrade: true}, {Kind: KindAppRequest}, {Kind: KindAppRequest, Login: boundTo(c)}, {API: true}} {
		if b.fleet.Route(&keys).Comet == c {
			b.t.Errorf("%+v goes to %s, which is %s", keys, c.Name, c.State())
		}
	}
	if b.owner(1).Comet == c {
		b.t.Errorf("a session goes to %s, which is %s", c.Name, c.State())
	}
}

func TestStrangerAtTheAddressOfACometGetsNoRequest(t *testing.T) {
	t.Parallel()
	for name, stranger := range map[string]error{
		"another comet":   errOtherComet,
		"a login filter":  errNoTag,
		"an error":        responds(healthcheck.ServerError),
		"a redirect":      responds(healthcheck.Redirect),
		"a wrong content": responds(healthcheck.WrongResponse),
	} {
		for _, wasRefused := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) {
					b, g := synced(t, at("a", "a", 1, cluster.Up))
					a := b.comet("a:80")
					if wasRefused { // otherwise the address has changed hands between two checks
						b.refuses("a:80")
						b.until("a:80", lifecycle.Down)
						b.fails("a:80", stranger)
						b.after(5 * time.Second) // gossip is slow
						b.wantNoRequestsAt(a)
					}
					b.fails("a:80", stranger)
					b.after(2 * time.Second)
					g.setView(at("a", "a", 1, cluster.Failed))
					b.wantNoRequestsAt(a)
					b.after(time.Minute)
					b.wantNoRequestsAt(a)
					b.after(forgetTime)
					if !a.Is(lifecycle.Gone) {
						t.Errorf("the comet is %s, want it forgotten", a.State())
					}
				})
			})
		}
	}
}

func TestWhatBringsBackACometThatWasDown(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		check    error
		gossip   cluster.State
		isListed bool
		within   time.Duration // 0 means never
	}{
		"its tag, although gossip has lost it": {nil, cluster.Failed, false, 2 * time.Second},
		"gossip, although it hides its tag":    {errNoTag, cluster.Up, false, vouchTime + time.Second},
		"the list":                             {errOtherComet, cluster.Failed, true, 2 * time.Second},
		"not gossip against another tag":       {errOtherComet, cluster.Up, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b, g := synced(t, at("a", "a", 1, cluster.Up))
				if c.isListed {
					b.setList("http://a")
				}
				b.refuses("a:80")
				g.setView(at("a", "a", 1, c.gossip))
				b.after(time.Minute)
				b.fails("a:80", c.check)
				if c.within > 0 {
					b.after(c.within)
					b.want("a:80", lifecycle.Healthy)
					return
				}
				b.after(time.Minute)
				if got := b.fleet.Status()[0]; !got.Is(lifecycle.Down) || got.Reason != lifecycle.CauseUnidentified {
					t.Errorf("the comet is %s (%s), want it down as unidentified", got.State(), got.Reason)
				}
			})
		})
	}
}

func TestCometThatOnlyGossipHasLostKeepsItsSessions(t *testing.T) {
	t.Parallel()
	for _, hasLoginFilter := range []bool{false, true} {
		testenv.Run(t, func(t *testing.T) {
			b, g := synced(t)
			if hasLoginFilter {
				b.fails("a:80", errNoTag)
			}
			g.setView(at("a", "a", 1, cluster.Up))
			b.after(vouchTime + 2*time.Second)
			g.setView(at("a", "a", 1, cluster.Failed))
			// This check was under way, and has not asked for the tag.
			b.fleet.applyCheck(b.comet("a:80"), checkReport{began: time.Now(), result: healthcheck.OK})
			b.after(time.Minute)
			if b.want("a:80", lifecycle.Healthy); len(b.downs) > 0 {
				t.Errorf("with a login filter: %v; the comet was marked down", hasLoginFilter)
			}
		})
	}
}

func TestSilentCometThatGossipHasLostGetsNoNewSessions(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a", 1, cluster.Up))
		b.silent("a:80")
		g.setView(at("a", "a", 1, cluster.Failed))
		b.after(10 * time.Second)
		b.want("a:80", lifecycle.Suspect)
		b.wantNewSessionsAt("")
		b.answers("a:80")
		b.after(3 * time.Second)
		b.wantNewSessionsAt("a:80")
	})
}

func TestCometIsAskedForItsTagInAdvanceOnlyIfItMayHideIt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		version                 string
		hasLoginFilter, isAsked bool
	}{{"v0.6.0", false, false}, {"v0.6.0", true, true}, {"", false, true}} {
		testenv.Run(t, func(t *testing.T) {
			b, g := synced(t)
			b.fails("a:80", errNoTag)
			node := at("a", "a", 1, cluster.Up)
			node.Version = c.version
			g.setView(node)
			a := b.comet("a:80")
			if c.hasLoginFilter {
				a.NoteLoginFilter()
			}
			b.after(2 * time.Second)
			atFirst := a.WantsTag()
			b.after(vouchTime + 2*time.Second)
			if atFirst != c.isAsked || a.WantsTag() {
				t.Errorf("%+v: asked at first: %v, and later: %v", c, atFirst, a.WantsTag())
			}
		})
	}
}
