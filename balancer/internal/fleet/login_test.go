package fleet

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/web/sticky"
)

func boundTo(c *Comet) Login { return Login{Affinity: sticky.NewCookie(c.NameTag), HasCookies: true} }

func withoutApplication(n int) []*Comet {
	cs := gossiping(n)
	for _, c := range cs {
		c.NoteApplication(false)
		c.setState(c.State())
	}
	return cs
}

// requestsOfAUser are those that need the login.
var requestsOfAUser = map[string]RoutingKeys{
	"page":                   {Kind: KindAppRequest, Browser: true},
	"script's request":       {Kind: KindAppRequest},
	"handshake":              {Handshake: true},
	"upgrade":                {Upgrade: true, CanReattach: true},
	"WebSocket that moves":   {Upgrade: true, CanReattach: true, Rehandshake: true},
	"poll of an old session": {ClientID: "old", Cookie: untagged},
}

// destinations routes a request from 100 addresses, with sessions being learnt.
func destinations(r RoutingKeys, cs ...*Comet) map[*Comet]int {
	s, o, all := testSnapshot(cs...), testOptions(1), map[*Comet]int{}
	o.learnt = func(string) (sticky.Tag, bool) { return "", false }
	for i := range 100 {
		r.IP = testIP(i)
		all[route(&r, s, o).Comet]++
	}
	return all
}

func TestLoginHolds(t *testing.T) {
	for state, change := range map[string]func(*Comet){
		"healthy":     func(*Comet) {},
		"not checked": func(c *Comet) { c.setState(lifecycle.Unknown) },
		"suspect":     func(c *Comet) { c.setState(lifecycle.Suspect) },
		"full":        func(c *Comet) { c.setState(lifecycle.Full) },
		"backup":      func(c *Comet) { c.setTier(1); c.NoteBayeux() },
		"weight 0":    func(c *Comet) { c.setWeight(0) },
		"kept":        func(c *Comet) { c.setState(lifecycle.Draining); c.keepsClients.Store(true) },
	} {
		cs := listedOnly(4)
		cs[0].label, cs[1].label = "eu.java-1", "java-1"
		change(cs[0])
		for by, login := range map[string]Login{
			"pin":                 boundTo(cs[0]),
			"pin before route":    {Affinity: string(cs[0].NameTag+cs[1].NameTag) + "0123456789", Route: "java-1", HasCookies: true},
			"route that is newer": {Affinity: boundTo(cs[1]).Affinity, Route: "eu.java-1", HasCookies: true},
			"name":                {Route: "eu.java-1", HasCookies: true},
			"suffix":              {Route: strings.Repeat("a.", 2000) + "eu.java-1", HasCookies: true},
		} {
			for kind, r := range requestsOfAUser {
				r.Login = login
				if n := destinations(r, cs...)[cs[0]]; n != 100 {
					t.Errorf("%s, by %s, %s: %d of 100 reach the login", state, by, kind, n)
				}
			}
		}
	}
}

// Without an affinity cookie, pages follow the browser cookie, or else the address.
func TestLoginWithoutAffinity(t *testing.T) {
	cs := listedOnly(4)
	for i := range 50 {
		was := chooseByHash(cs, testKey(i))
		was.setState(lifecycle.Suspect)
		for kind, r := range requestsOfAUser {
			r.IP, r.HasCookies = testIP(i), true
			if d := route(&r, testSnapshot(cs...), testOptions(uint64(i))); d.Comet != was || (r.ClientID == "" && (d.AffinityOnLogin || !strings.HasPrefix(d.Affinity, string(was.NameTag)))) {
				t.Errorf("%s by address: %+v", kind, d)
			}
			r.Cookie = sticky.NewCookie(cs[0].NameTag)
			if d := route(&r, testSnapshot(cs...), testOptions(uint64(i))); d.Comet != cs[0] {
				t.Errorf("%s by cookie: %+v", kind, d)
			}
		}
		was.setState(lifecycle.Healthy)
	}
}

func TestCometsWithoutPages(t *testing.T) {
	cs := append(listedOnly(2), withoutApplication(1)...)
	loginServer, other, comet := cs[0], cs[1], cs[2]
	for _, r := range []RoutingKeys{{}, {Browser: true}, {Cookie: sticky.NewCookie(comet.NameTag)}, {Login: boundTo(comet)}} {
		r.Kind = KindAppRequest
		if got := destinations(r, cs...); got[loginServer]+got[other] != 100 {
			t.Errorf("%+v: %d pages went to the comet", r, got[comet])
		}
	}
	handshake, page := RoutingKeys{Handshake: true, Login: boundTo(loginServer)}, RoutingKeys{Kind: KindAppRequest, Login: boundTo(loginServer)}
	if got := destinations(handshake, cs...); got[other] != 0 || got[comet] < 20 || got[comet] > 50 {
		t.Errorf("sessions: %d at the other server, %d at the comet", got[other], got[comet])
	}
	want := func(when string, r RoutingKeys, c *Comet) {
		t.Helper()
		if n := destinations(r, cs...)[c]; n != 100 {
			t.Errorf("%s: %d of 100 went the right way", when, n)
		}
	}
	loginServer.setState(lifecycle.Draining)
	want("sessions in a drain", handshake, comet)
	want("pages in a drain", page, loginServer)
	loginServer.NoteEmptied(true)
	other.setWeight(0)
	want("pages after a drain", page, other)
	other.setState(lifecycle.Down)
	want("pages after the last server's drain", page, loginServer)
	if n := destinations(page, loginServer, other)[loginServer]; n != 100 {
		t.Errorf("a forced drain has left %d of 100 pages", n)
	}
	loginServer.setState(lifecycle.Down)
	want("pages while their servers are down", page, nil)
	want("preflights meanwhile", RoutingKeys{Kind: KindAppRequest, Endpoint: true}, comet)
	cs = cs[2:]
	want("pages without such servers", page, comet)
}

// While its server is away, all that a browser sends goes to one other server, from any address.
func TestStandIn(t *testing.T) {
	cs := listedOnly(4)
	cs[0].setState(lifecycle.Down)
	used := map[*Comet]bool{}
	for range 100 {
		login := boundTo(cs[0])
		d := route(&RoutingKeys{Kind: KindAppRequest, Login: login}, testSnapshot(cs...), testOptions(1))
		used[d.Comet] = true
		for kind, r := range requestsOfAUser {
			r.Login = login
			if n := destinations(r, cs...)[d.Comet]; n != 100 || !d.AffinityOnLogin {
				t.Fatalf("%s: %d of 100 follow %+v", kind, n, d)
			}
		}
	}
	if len(used) != 3 || used[cs[0]] {
		t.Errorf("%d servers stand in", len(used))
	}
}

// A browser whose server is away is bound to another only by a new login.
func TestOnlyALoginBindsToAStandIn(t *testing.T) {
	cs := listedOnly(3)
	away := chooseByHash(cs, testKey(1))
	away.label = "away"
	s, o := testSnapshot(cs...), testOptions(1)
	for _, r := range []RoutingKeys{{}, {Cookie: sticky.NewCookie(away.NameTag)}, {Login: Login{Route: "away"}}, {Login: boundTo(away)}} {
		r.Kind, r.IP, r.HasCookies = KindAppRequest, testIP(1), true
		away.setState(lifecycle.Down)
		d := route(&r, s, o)
		away.setState(lifecycle.Healthy)
		r.Affinity = d.Affinity
		if !d.AffinityOnLogin || route(&r, s, o).Comet != d.Comet {
			t.Errorf("%+v: %+v", r, d)
		}
	}
}

// Halley's comets of a release that does not tell of its pages go on getting sessions by load.
func TestOnlyAffinityBindsToAComet(t *testing.T) {
	cs := gossiping(3)
	d := route(&RoutingKeys{Handshake: true, Login: Login{HasCookies: true}}, testSnapshot(cs...), testOptions(1))
	if d.Reason != ReasonPlacedLoad || d.Affinity != "" {
		t.Errorf("%+v", d)
	}
	if n := destinations(RoutingKeys{Handshake: true, Login: boundTo(cs[0])}, cs...)[cs[0]]; n != 100 {
		t.Errorf("%d of 100 follow the pin", n)
	}
}

func FuzzRouteLogin(f *testing.F) {
	f.Add("abcdefghABCDEFGHIJKLMNOPQR", "x.java-1", "", uint8(0))
	f.Fuzz(func(t *testing.T, affinity, routeCookie, cookie string, bits uint8) {
		cs := append(listedOnly(2), withoutApplication(1)...)
		cs[0].label = "java-1"
		cs[0].setState(lifecycle.Down)
		r := &RoutingKeys{Kind: KindAppRequest, Cookie: cookie, Browser: bits&1 != 0, Login: Login{affinity, routeCookie, bits&2 != 0}}
		if d := route(r, testSnapshot(cs...), testOptions(uint64(bits))); d.Comet != cs[1] {
			t.Errorf("%+v", d)
		}
	})
}

func TestListedServerIsKnownAsACometOnceItSaysSo(t *testing.T) {
	t.Parallel()
	s := Snapshot{Comets: gossiping(2)}
	listed := s.Comets[1]
	listed.Gossips = false
	for _, hasApplication := range []bool{true, false} {
		listed.NoteApplication(hasApplication)
		if got := s.HasOtherServers(); got != hasApplication {
			t.Errorf("it may have an application: %t; got other servers: %t, want the same", hasApplication, got)
		}
	}
}
