package fleet

import (
	"testing"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/web/sticky"
)

const (
	testRandom = "abcdefghijABCDEFGH"
	untagged   = "0123456789abcdef" // as CometD makes them
)

// TestRoute lists the rules of the three keys, for comets of ours and of a list.
// Comet 0 is the one that the keys name; what is expected of an address is computed.
func TestRoute(t *testing.T) {
	ip := testIP(7)
	type want struct {
		to         func(cs []*Comet) *Comet // nil: nobody
		owner      bool                     // comet 0 is the owner that is down
		reason     Reason
		set        bool // the browser gets a cookie that names the comet
		sameRandom bool // with the random part of the request's
	}
	first := func(cs []*Comet) *Comet { return cs[0] }
	byIP := func(cs []*Comet) *Comet { return chooseByHash(cs, defaultPrefixes.key(ip)) }
	byRandom := func(cs []*Comet) *Comet { return chooseByHash(cs, hashOf(testRandom)) }
	someone := func(cs []*Comet) *Comet { return nil } // replaced below: any healthy one

	id := sticky.NewClientID(testTag(0))
	strangerID := sticky.NewClientID("stranger")
	affinity := func(cs []*Comet) string { return sticky.Repin(cs[0].NameTag, testRandom) }
	const any = "any"

	for _, c := range []struct {
		name         string
		request      RoutingKeys
		withAffinity bool            // the cookie names comet 0
		state        lifecycle.State // of comet 0
		listed       bool            // comets of a list, not of ours
		options      func(*routeOptions)
		want         want
		by           string
	}{
		{name: "clientId", request: RoutingKeys{ClientID: id}, state: lifecycle.Healthy, want: want{to: first, reason: ReasonClientID}},
		{name: "clientId, comet draining", request: RoutingKeys{ClientID: id}, state: lifecycle.Draining, want: want{to: first, reason: ReasonClientID}},
		{name: "clientId, comet not checked yet", request: RoutingKeys{ClientID: id}, state: lifecycle.Unknown, want: want{to: first, reason: ReasonClientID}},
		{name: "clientId, comet down", request: RoutingKeys{ClientID: id}, state: lifecycle.Down, want: want{owner: true, reason: ReasonOwnerDown}},
		{name: "clientId, comet gone", request: RoutingKeys{ClientID: id}, state: lifecycle.Gone, want: want{owner: true, reason: ReasonOwnerDown}},
		{name: "clientId before cookie", request: RoutingKeys{ClientID: id, Cookie: sticky.NewCookie(sticky.NameTag("comet-1"))}, state: lifecycle.Healthy,
			want: want{to: first, reason: ReasonClientID}},
		{name: "clientId before cookie, comet down", request: RoutingKeys{ClientID: id, Cookie: sticky.NewCookie(sticky.NameTag("comet-1"))}, state: lifecycle.Down,
			want: want{owner: true, reason: ReasonOwnerDown}},
		{name: "clientId of nobody known", request: RoutingKeys{ClientID: strangerID}, state: lifecycle.Healthy, want: want{to: byIP, reason: ReasonIP}},
		{name: "clientId of nobody known, cookie", request: RoutingKeys{ClientID: strangerID}, withAffinity: true, state: lifecycle.Healthy,
			want: want{to: first, reason: ReasonCookie}},
		{name: "clientId of another form", request: RoutingKeys{ClientID: "1a2b3c4d5e6f7g8h9i0j1k2l3m"}, state: lifecycle.Healthy, want: want{to: byIP, reason: ReasonIP}},
		{name: "clientId key off", request: RoutingKeys{ClientID: id}, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.keys.ClientID = false }, want: want{to: byIP, reason: ReasonIP}},

		{name: "cookie", withAffinity: true, state: lifecycle.Healthy, want: want{to: first, reason: ReasonCookie}},
		{name: "cookie, listed", withAffinity: true, listed: true, state: lifecycle.Healthy, want: want{to: first, reason: ReasonCookie}},
		{name: "cookie, comet draining", withAffinity: true, state: lifecycle.Draining, want: want{to: first, reason: ReasonCookie}},
		{name: "cookie, comet down", withAffinity: true, state: lifecycle.Down, want: want{owner: true, reason: ReasonOwnerDown}},
		{name: "cookie, comet gone", withAffinity: true, state: lifecycle.Gone, want: want{owner: true, reason: ReasonOwnerDown}},
		{name: "cookie, key off", withAffinity: true, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.keys.Cookie = false }, want: want{to: byIP, reason: ReasonIP}},
		{name: "cookie of nobody known", request: RoutingKeys{Cookie: sticky.NewCookie("stranger")}, state: lifecycle.Healthy, want: want{to: byIP, reason: ReasonIP}},
		{name: "cookie untagged", request: RoutingKeys{Cookie: untagged}, state: lifecycle.Healthy, want: want{to: byIP, reason: ReasonIP}},
		{name: "no key", state: lifecycle.Healthy, want: want{to: byIP, reason: ReasonIP}},
		{name: "ip key off", state: lifecycle.Healthy, options: func(o *routeOptions) { o.keys.IP = false }, by: any, want: want{to: someone, reason: ReasonNoKey}},

		{name: "handshake", request: RoutingKeys{Handshake: true}, state: lifecycle.Healthy, by: any, want: want{to: someone, reason: ReasonPlacedLoad, set: true}},
		{name: "handshake, listed", request: RoutingKeys{Handshake: true}, listed: true, state: lifecycle.Healthy, by: any,
			want: want{to: someone, reason: ReasonPlacedLoad, set: true}},
		{name: "handshake of Faye", request: RoutingKeys{Handshake: true, Faye: true}, state: lifecycle.Healthy,
			want: want{to: byIP, reason: ReasonPlacedIP, set: true}},
		{name: "handshake of Faye, place load", request: RoutingKeys{Handshake: true, Faye: true}, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.place = PlaceLoad }, by: any, want: want{to: someone, reason: ReasonPlacedLoad, set: true}},
		{name: "handshake, place ip", request: RoutingKeys{Handshake: true}, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.place = PlaceIP }, want: want{to: byIP, reason: ReasonPlacedIP, set: true}},
		{name: "handshake, untagged cookie", request: RoutingKeys{Handshake: true, Cookie: untagged}, state: lifecycle.Healthy, by: any,
			want: want{to: someone, reason: ReasonPlacedLoad, set: true}},
		{name: "handshake, cookie key off", request: RoutingKeys{Handshake: true}, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.keys.Cookie = false }, by: any, want: want{to: someone, reason: ReasonPlacedLoad}},
		{name: "handshake, cookie key off, listed", request: RoutingKeys{Handshake: true, Cookie: untagged}, listed: true, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.keys.Cookie = false }, want: want{to: byIP, reason: ReasonPlacedIP}},
		{name: "handshake, cookie key off, listed, place load", request: RoutingKeys{Handshake: true}, listed: true, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.keys.Cookie, o.place = false, PlaceLoad }, want: want{to: byIP, reason: ReasonPlacedIP}},
		{name: "handshake, ip alone", request: RoutingKeys{Handshake: true}, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.keys = Keys{IP: true} }, want: want{to: byIP, reason: ReasonPlacedIP}},
		{name: "handshake, pinned", request: RoutingKeys{Handshake: true}, withAffinity: true, state: lifecycle.Healthy, want: want{to: first, reason: ReasonCookie}},
		{name: "handshake, pinned, of Faye, place ip", request: RoutingKeys{Handshake: true, Faye: true}, withAffinity: true, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.place = PlaceIP }, want: want{to: first, reason: ReasonCookie}},
		{name: "handshake, with the clientId of its last session", request: RoutingKeys{Handshake: true, ClientID: id}, state: lifecycle.Down, by: any,
			want: want{to: someone, reason: ReasonPlacedLoad, set: true}},
		{name: "handshake, pinned, comet draining", request: RoutingKeys{Handshake: true}, withAffinity: true, state: lifecycle.Draining,
			want: want{to: byRandom, reason: ReasonRepinned, set: true, sameRandom: true}},
		{name: "handshake, pinned, comet down", request: RoutingKeys{Handshake: true}, withAffinity: true, state: lifecycle.Down,
			want: want{to: byRandom, reason: ReasonRepinned, set: true, sameRandom: true}},
		{name: "handshake, pinned, comet down, listed", request: RoutingKeys{Handshake: true}, withAffinity: true, listed: true, state: lifecycle.Down,
			want: want{to: byRandom, reason: ReasonRepinned, set: true, sameRandom: true}},
		{name: "handshake, pinned, comet gone", request: RoutingKeys{Handshake: true}, withAffinity: true, state: lifecycle.Gone,
			want: want{to: byRandom, reason: ReasonRepinned, set: true, sameRandom: true}},
		{name: "handshake, cookie of nobody known", request: RoutingKeys{Handshake: true, Cookie: sticky.Repin("stranger", testRandom)}, state: lifecycle.Healthy,
			want: want{to: byRandom, reason: ReasonRepinned, set: true, sameRandom: true}},

		{name: "upgrade", request: RoutingKeys{Upgrade: true}, state: lifecycle.Healthy, want: want{to: byIP, reason: ReasonPlacedIP, set: true}},
		{name: "upgrade, place load", request: RoutingKeys{Upgrade: true}, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.place = PlaceLoad }, want: want{to: byIP, reason: ReasonPlacedIP, set: true}},
		{name: "upgrade, listed", request: RoutingKeys{Upgrade: true}, listed: true, state: lifecycle.Healthy, want: want{to: byIP, reason: ReasonPlacedIP, set: true}},
		{name: "upgrade, cookie key off", request: RoutingKeys{Upgrade: true}, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.keys.Cookie = false }, want: want{to: byIP, reason: ReasonPlacedIP}},
		{name: "upgrade, ip key off", request: RoutingKeys{Upgrade: true}, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.keys.IP = false }, by: any, want: want{to: someone, reason: ReasonPlacedLoad, set: true}},
		{name: "upgrade, untagged cookie", request: RoutingKeys{Upgrade: true, Cookie: untagged}, state: lifecycle.Healthy, want: want{to: byIP, reason: ReasonPlacedIP, set: true}},
		{name: "upgrade, untagged cookie, listed", request: RoutingKeys{Upgrade: true, Cookie: untagged}, listed: true, state: lifecycle.Healthy,
			want: want{to: byIP, reason: ReasonPlacedIP}},
		{name: "upgrade, cookie of nobody known", request: RoutingKeys{Upgrade: true, Cookie: sticky.Repin("stranger", testRandom)}, state: lifecycle.Healthy,
			want: want{to: byRandom, reason: ReasonRehomed, set: true, sameRandom: true}},
		{name: "upgrade, pinned", request: RoutingKeys{Upgrade: true}, withAffinity: true, state: lifecycle.Healthy, want: want{to: first, reason: ReasonCookie}},
		{name: "upgrade, pinned, comet down", request: RoutingKeys{Upgrade: true}, withAffinity: true, state: lifecycle.Down,
			want: want{to: byRandom, reason: ReasonRehomed, set: true, sameRandom: true}},
		{name: "upgrade, pinned, comet down, listed", request: RoutingKeys{Upgrade: true}, withAffinity: true, listed: true, state: lifecycle.Down,
			want: want{to: byRandom, reason: ReasonRehomed, set: true, sameRandom: true}},
		{name: "upgrade, pinned, comet draining", request: RoutingKeys{Upgrade: true}, withAffinity: true, state: lifecycle.Draining,
			want: want{to: byRandom, reason: ReasonRehomed, set: true, sameRandom: true}},
		{name: "upgrade, followed", request: RoutingKeys{Upgrade: true, CanReattach: true}, state: lifecycle.Healthy, by: any,
			want: want{to: someone, reason: ReasonPlacedLoad}},
		{name: "upgrade, followed, untagged cookie", request: RoutingKeys{Upgrade: true, CanReattach: true, Cookie: untagged}, state: lifecycle.Healthy, by: any,
			want: want{to: someone, reason: ReasonPlacedLoad}},
		{name: "upgrade, followed, pinned", request: RoutingKeys{Upgrade: true, CanReattach: true}, withAffinity: true, state: lifecycle.Healthy,
			want: want{to: first, reason: ReasonCookie}},
		{name: "upgrade, followed, listed", request: RoutingKeys{Upgrade: true, CanReattach: true}, listed: true, state: lifecycle.Healthy,
			want: want{to: byIP, reason: ReasonPlacedIP, set: true}},
		{name: "upgrade, followed, listed, learnt", request: RoutingKeys{Upgrade: true, CanReattach: true}, listed: true, state: lifecycle.Healthy, by: any,
			options: func(o *routeOptions) { o.learnt = func(string) (sticky.Tag, bool) { return "", false } },
			want:    want{to: someone, reason: ReasonPlacedLoad}},
		{name: "upgrade, followed, place ip", request: RoutingKeys{Upgrade: true, CanReattach: true}, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.place = PlaceIP }, want: want{to: byIP, reason: ReasonPlacedIP, set: true}},
		{name: "upgrade, followed, clientId key off", request: RoutingKeys{Upgrade: true, CanReattach: true}, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.keys.ClientID = false }, want: want{to: byIP, reason: ReasonPlacedIP, set: true}},
		{name: "upgrade of a session", request: RoutingKeys{Upgrade: true, CanReattach: true, ClientID: id}, state: lifecycle.Healthy,
			want: want{to: first, reason: ReasonClientID}},
		{name: "upgrade anew, pinned, comet down", request: RoutingKeys{Upgrade: true, CanReattach: true, Rehandshake: true}, withAffinity: true, state: lifecycle.Down, by: any,
			want: want{to: someone, reason: ReasonPlacedLoad}},
		{name: "upgrade anew, pinned, comet down, listed", request: RoutingKeys{Upgrade: true, CanReattach: true, Rehandshake: true}, withAffinity: true, listed: true, state: lifecycle.Down,
			want: want{to: byRandom, reason: ReasonRehomed, set: true, sameRandom: true}},

		{name: "socket of a page, pinned, comet down", request: RoutingKeys{Kind: KindAppRequest, Upgrade: true}, withAffinity: true, state: lifecycle.Down,
			want: want{to: byRandom, reason: ReasonPageRehomed}},

		{name: "page", request: RoutingKeys{Kind: KindAppRequest}, state: lifecycle.Healthy, want: want{to: byIP, reason: ReasonPageIP}},
		{name: "page, its socket", request: RoutingKeys{Kind: KindAppRequest, Upgrade: true}, state: lifecycle.Healthy, want: want{to: byIP, reason: ReasonPageIP}},
		{name: "page, ip key off", request: RoutingKeys{Kind: KindAppRequest}, state: lifecycle.Healthy,
			options: func(o *routeOptions) { o.keys.IP = false }, by: any, want: want{to: someone, reason: ReasonPageNoKey}},
		{name: "page, pinned", request: RoutingKeys{Kind: KindAppRequest}, withAffinity: true, state: lifecycle.Healthy, want: want{to: first, reason: ReasonPageCookie}},
		{name: "page, pinned, comet draining", request: RoutingKeys{Kind: KindAppRequest}, withAffinity: true, state: lifecycle.Draining, want: want{to: first, reason: ReasonPageCookie}},
		{name: "page, pinned, comet down", request: RoutingKeys{Kind: KindAppRequest}, withAffinity: true, state: lifecycle.Down, want: want{to: byRandom, reason: ReasonPageRehomed}},
	} {
		t.Run(c.name, func(t *testing.T) {
			cs := gossiping(5)
			if c.listed {
				cs = listedOnly(5)
			}
			cs[0].setState(c.state)
			s := testSnapshot(cs...)
			r := c.request
			r.IP = ip
			if c.withAffinity {
				r.Cookie = affinity(cs)
			}
			o := testOptions(1)
			if c.options != nil {
				c.options(&o)
			}
			d := route(&r, s, o)
			if d.Reason != c.want.reason {
				t.Errorf("reason %s, want %s", d.Reason, c.want.reason)
			}
			switch {
			case c.want.owner:
				if d.Comet != nil || d.Owner != cs[0] {
					t.Errorf("comet %v, owner %v, want the owner alone", d.Comet, d.Owner)
				}
			case c.by == any:
				if d.Comet == nil || !d.Comet.Is(lifecycle.Healthy) || d.Owner != nil {
					t.Errorf("comet %v, owner %v, want a healthy comet", d.Comet, d.Owner)
				}
			default:
				if to := c.want.to(cs); d.Comet != to || d.Owner != nil {
					t.Errorf("to %+v, owner %v, want %s", d.Comet, d.Owner, to.Name)
				}
			}
			checkCookies(t, d, c.want.set, c.want.sameRandom)
		})
	}
}

func checkCookies(t *testing.T, d Decision, set, sameRandom bool) {
	t.Helper()
	if d.SetCookie != d.RequestCookie {
		t.Errorf("browser gets %q, comet %q", d.SetCookie, d.RequestCookie)
	}
	if !set {
		if d.SetCookie != "" {
			t.Errorf("sets %q", d.SetCookie)
		}
		return
	}
	tag, random, ok := sticky.SplitCookie(d.SetCookie)
	if !ok || tag != d.Comet.NameTag {
		t.Errorf("cookie %q does not name %s (%s)", d.SetCookie, d.Comet.Name, d.Comet.NameTag)
	}
	if (random == testRandom) != sameRandom {
		t.Errorf("cookie %q has random part %q", d.SetCookie, random)
	}
}

// With no healthy comet nothing is routed, but sessions on a dead comet are still reported lost.
func TestRouteNoComet(t *testing.T) {
	cs := gossiping(2)
	cs[0].setState(lifecycle.Down)
	cs[1].setState(lifecycle.Draining)
	s := testSnapshot(cs...)
	withAffinity := sticky.Repin(cs[0].NameTag, testRandom)
	for _, c := range []struct {
		name    string
		request RoutingKeys
		want    Reason
	}{
		{"handshake", RoutingKeys{Handshake: true}, ReasonNoComet},
		{"handshake, pinned", RoutingKeys{Handshake: true, Cookie: withAffinity}, ReasonNoComet},
		{"upgrade", RoutingKeys{Upgrade: true}, ReasonNoComet},
		{"upgrade, pinned", RoutingKeys{Upgrade: true, Cookie: withAffinity}, ReasonNoComet},
		{"no key", RoutingKeys{}, ReasonNoComet},
		{"clientId", RoutingKeys{ClientID: sticky.NewClientID(cs[0].Tag)}, ReasonOwnerDown},
		{"cookie", RoutingKeys{Cookie: withAffinity}, ReasonOwnerDown},
		{"page", RoutingKeys{Kind: KindAppRequest}, ReasonPageNoComet},
		{"page, pinned", RoutingKeys{Kind: KindAppRequest, Cookie: withAffinity}, ReasonPageNoComet},
	} {
		d := route(&c.request, s, testOptions(1))
		if d.Reason != c.want || d.Comet != nil || d.SetCookie != "" || d.RequestCookie != "" {
			t.Errorf("%s: %+v, want %s", c.name, d, c.want)
		}
	}
}

// Before it is ready, the fleet routes nothing and reports no session lost.
func TestRouteNotReady(t *testing.T) {
	cs := gossiping(2)
	cs[0].setState(lifecycle.Down)
	s := testSnapshot(cs...)
	s.Ready = false
	for _, r := range []RoutingKeys{
		{ClientID: sticky.NewClientID(cs[0].Tag)},
		{Cookie: sticky.NewCookie(cs[0].NameTag)},
		{Handshake: true},
		{Upgrade: true},
	} {
		if d := route(&r, s, testOptions(1)); d != (Decision{Reason: ReasonNotReady}) {
			t.Errorf("%+v: %+v", r, d)
		}
	}
	if d := route(&RoutingKeys{Kind: KindAppRequest}, s, testOptions(1)); d != (Decision{Reason: ReasonPageNotReady}) {
		t.Errorf("page: %+v", d)
	}
}

// A restarted comet has another tag. Its sessions of before are dead; the cookie
// finds its new life.
func TestRouteRestart(t *testing.T) {
	old := testComet("a", testTag(1), lifecycle.Gone)
	new := testComet("a", testTag(2), lifecycle.Healthy)
	s := testSnapshot(old, testComet("b", testTag(3), lifecycle.Healthy), new)
	withAffinity := sticky.NewCookie(old.NameTag)

	d := route(&RoutingKeys{ClientID: sticky.NewClientID(old.Tag), Cookie: withAffinity}, s, testOptions(1))
	if d.Owner != old || d.Reason != ReasonOwnerDown {
		t.Errorf("old session: %+v", d)
	}
	d = route(&RoutingKeys{Handshake: true, Cookie: withAffinity}, s, testOptions(1))
	if d.Comet != new || d.Reason != ReasonCookie || d.SetCookie != "" {
		t.Errorf("handshake: %+v", d)
	}
}

// A comet of ours that stands in the list too is found by the cookie of the time when
// only the list knew it.
func TestRouteByListedName(t *testing.T) {
	cs := gossiping(3)
	s := testSnapshot(cs...)
	d := route(&RoutingKeys{Cookie: sticky.NewCookie(cs[1].urlTag)}, s, testOptions(1))
	if d.Comet != cs[1] || d.Reason != ReasonCookie {
		t.Errorf("%+v", d)
	}
}

// All balancers, in whatever order they know the comets, move a browser to the same
// comet and give it the same cookie.
func TestRepinAgrees(t *testing.T) {
	here, there := gossiping(6), gossiping(6)
	here[2].setState(lifecycle.Down)
	there[2].setState(lifecycle.Gone) // the other one has even forgotten it
	s := testSnapshot(here...)
	other := testSnapshot(there[5], there[0], there[3], there[1], there[4])
	to := map[string]int{}
	for range 200 {
		r := &RoutingKeys{Handshake: true, Cookie: sticky.NewCookie(here[2].NameTag)}
		a, b := route(r, s, testOptions(1)), route(r, other, testOptions(2))
		if a.SetCookie == "" || a.SetCookie != b.SetCookie || a.Comet.Name != b.Comet.Name {
			t.Fatalf("%s and %s: %+v, %+v", a.SetCookie, b.SetCookie, a, b)
		}
		to[a.Comet.Name]++
	}
	if len(to) != 5 {
		t.Errorf("not spread: %v", to)
	}
}

// When another comet answered than the one chosen, the cookie names that one.
func TestDecisionWithComet(t *testing.T) {
	cs := gossiping(3)
	s := testSnapshot(cs...)
	d := route(&RoutingKeys{Handshake: true}, s, testOptions(1))
	_, random, _ := sticky.SplitCookie(d.SetCookie)
	for _, c := range cs {
		m := d.withComet(c)
		if want := sticky.Repin(c.NameTag, random); m.Comet != c || m.SetCookie != want || m.RequestCookie != want {
			t.Errorf("to %s: %+v", c.Name, m)
		}
	}
	d = route(&RoutingKeys{ClientID: sticky.NewClientID(cs[0].Tag)}, s, testOptions(1))
	if m := d.withComet(cs[1]); m.Comet != cs[1] || m.SetCookie != "" || m.RequestCookie != "" {
		t.Errorf("without a cookie: %+v", m)
	}
}

// With two cookies of the name, the comet is shown the one that counts.
func TestCanonicalCookie(t *testing.T) {
	cs := gossiping(3)
	s := testSnapshot(cs...)
	withAffinity := sticky.NewCookie(cs[1].NameTag)
	o := testOptions(1)
	if d := route(&RoutingKeys{Cookie: withAffinity, SeveralCookies: true}, s, o); d.Comet != cs[1] || d.RequestCookie != withAffinity || d.SetCookie != "" {
		t.Errorf("%+v", d)
	}
	if d := route(&RoutingKeys{Cookie: untagged, SeveralCookies: true}, s, o); d.RequestCookie != "" {
		t.Errorf("untagged: %+v", d)
	}
	o.keys.Cookie = false
	if d := route(&RoutingKeys{Cookie: withAffinity, SeveralCookies: true}, s, o); d.RequestCookie != "" {
		t.Errorf("key off: %+v", d)
	}
}

// A forged key chooses among the comets there are, and never a comet that takes no
// sessions for a new one.
func FuzzRoute(f *testing.F) {
	f.Add("tag00000abcdefghijklmnopqrstuv", "abcdefghABCDEFGHIJKLMNOPQR", uint8(0))
	f.Fuzz(func(t *testing.T, clientID, cookie string, bits uint8) {
		cs := gossiping(3)
		cs[0].setState(lifecycle.Down)
		cs[1].setState(lifecycle.Draining)
		r := &RoutingKeys{
			ClientID: clientID, Cookie: cookie, IP: testIP(int(bits)),
			Handshake: bits&1 != 0, Upgrade: bits&2 != 0, Faye: bits&4 != 0,
		}
		if bits&8 != 0 {
			r.Kind = KindAppRequest
		}
		d := route(r, testSnapshot(cs...), testOptions(uint64(bits)))
		if (d.Comet == nil && d.Owner != cs[0]) || d.Comet == cs[0] {
			t.Errorf("%+v", d)
		}
		if r.Handshake && d.Comet == cs[1] && r.Kind == KindBayeux {
			t.Errorf("a new session on a comet that leaves: %+v", d)
		}
		if d.SetCookie != "" {
			if tag, _, ok := sticky.SplitCookie(d.SetCookie); !ok || tag != d.Comet.NameTag {
				t.Errorf("cookie %q", d.SetCookie)
			}
		}
	})
}

// A learnt session is a key between the tag and the cookie.
func TestRouteLearnt(t *testing.T) {
	cs := listedOnly(4)
	s, o := testSnapshot(cs...), testOptions(1)
	o.learnt = func(clientID string) (sticky.Tag, bool) { return cs[0].NameTag, clientID == "foreign" }
	for _, c := range []struct {
		name    string
		request RoutingKeys
		state   lifecycle.State // of comet 0
		to      *Comet
		reason  Reason
	}{
		{"learnt", RoutingKeys{ClientID: "foreign"}, lifecycle.Healthy, cs[0], ReasonLearnt},
		{"before the cookie", RoutingKeys{ClientID: "foreign", Cookie: sticky.NewCookie(cs[1].NameTag)}, lifecycle.Healthy, cs[0], ReasonLearnt},
		{"draining", RoutingKeys{ClientID: "foreign"}, lifecycle.Draining, cs[0], ReasonLearnt},
		{"down", RoutingKeys{ClientID: "foreign"}, lifecycle.Down, nil, ReasonOwnerDown},
		{"gone", RoutingKeys{ClientID: "foreign"}, lifecycle.Gone, nil, ReasonOwnerDown},
		{"not learnt, cookie", RoutingKeys{ClientID: "other", Cookie: sticky.NewCookie(cs[1].NameTag)}, lifecycle.Healthy, cs[1], ReasonCookie},
		{"handshake", RoutingKeys{ClientID: "foreign", Handshake: true, Cookie: sticky.NewCookie(cs[1].NameTag)}, lifecycle.Healthy, cs[1], ReasonCookie},
		{"page", RoutingKeys{Kind: KindAppRequest, ClientID: "foreign", Cookie: sticky.NewCookie(cs[1].NameTag)}, lifecycle.Healthy, cs[1], ReasonPageCookie},
	} {
		cs[0].setState(c.state)
		d := route(&c.request, s, o)
		if d.Comet != c.to || d.Reason != c.reason || (c.to == nil && d.Owner != cs[0]) {
			t.Errorf("%s: %+v", c.name, d)
		}
	}
	cs[0].setState(lifecycle.Healthy)
	o.keys.Cookie = false
	if d := route(&RoutingKeys{Handshake: true}, s, o); d.Reason != ReasonPlacedLoad {
		t.Errorf("a handshake goes by %s", d.Reason)
	}
	o.keys.ClientID = false
	if d := route(&RoutingKeys{ClientID: "foreign"}, s, o); d.Reason != ReasonIP {
		t.Errorf("the key is off, and it goes by %s", d.Reason)
	}
	o.keys.ClientID = true
	delete(s.byNameTag, cs[0].NameTag)
	if d := route(&RoutingKeys{ClientID: "foreign"}, s, o); d.Reason != ReasonIP {
		t.Errorf("its comet is forgotten, and it goes by %s", d.Reason)
	}
}
