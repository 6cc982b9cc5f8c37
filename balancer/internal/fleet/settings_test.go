package fleet

import (
	"testing"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// For every combination of keys, the first enabled key that matches decides. Cookies are set only if the cookie key is
// on.
func TestKeysOff(t *testing.T) {
	cs := gossiping(5)
	byIP := chooseByHash(cs, testKey(7))
	var owner, withAffinity *Comet // three comets: of the clientId, of the cookie, and of the address
	for _, c := range cs {
		switch {
		case c == byIP:
		case owner == nil:
			owner = c
		case withAffinity == nil:
			withAffinity = c
		}
	}
	s := testSnapshot(cs...)
	id, cookie := sticky.NewClientID(owner.Tag), sticky.NewCookie(withAffinity.NameTag)
	for bits := 1; bits < 8; bits++ {
		k := Keys{ClientID: bits&1 != 0, Cookie: bits&2 != 0, IP: bits&4 != 0}
		o := testOptions(1)
		o.keys = k
		last := func(ip, load Reason) (*Comet, Reason) {
			if k.IP {
				return byIP, ip
			}
			return nil, load // anyone
		}
		check := func(name string, r RoutingKeys, to *Comet, why Reason, sets bool) {
			t.Helper()
			r.IP = testIP(7)
			d := route(&r, s, o)
			if (to != nil && d.Comet != to) || d.Comet == nil || d.Reason != why || (d.SetCookie != "") != sets || d.RequestCookie != d.SetCookie {
				t.Errorf("%+v: %s: %+v", k, name, d)
			}
		}
		to, why := last(ReasonIP, ReasonNoKey)
		check("nothing", RoutingKeys{}, to, why, false)
		if k.Cookie {
			to, why = withAffinity, ReasonCookie
		}
		check("cookie", RoutingKeys{Cookie: cookie}, to, why, false)
		if k.ClientID {
			to, why = owner, ReasonClientID
		}
		check("clientId and cookie", RoutingKeys{ClientID: id, Cookie: cookie}, to, why, false)

		to, why = last(ReasonPageIP, ReasonPageNoKey)
		if k.Cookie {
			to, why = withAffinity, ReasonPageCookie
		}
		check("page with a cookie", RoutingKeys{Kind: KindAppRequest, Cookie: cookie}, to, why, false)

		to, why = last(ReasonPlacedIP, ReasonPlacedLoad)
		check("upgrade", RoutingKeys{Upgrade: true}, to, why, k.Cookie)
		if k.Cookie || k.ClientID {
			to, why = nil, ReasonPlacedLoad // it can be bound by a cookie
		}
		check("handshake", RoutingKeys{Handshake: true}, to, why, k.Cookie)
		check("handshake with an old clientId", RoutingKeys{Handshake: true, ClientID: id}, to, why, k.Cookie)
		if k.Cookie {
			to, why = withAffinity, ReasonCookie
		}
		check("handshake with a cookie", RoutingKeys{Handshake: true, Cookie: cookie}, to, why, false)
	}
}

// For any clientId, cookie and states, a request goes to a live comet or is answered for a known one. New sessions go
// only to comets that may take them.
func FuzzForgedKeys(f *testing.F) {
	f.Add("tag00000abcdefghijklmnopqrstuv", "abcdefghABCDEFGHIJKLMNOPQR", uint16(0), uint32(0x1234567))
	f.Add("foreign", "", uint16(0x107), uint32(0x7654321))
	f.Fuzz(func(t *testing.T, clientID, cookie string, bits uint16, shape uint32) {
		cs := append(gossiping(3), listedOnly(3)...)
		for i, c := range cs {
			c.setState(lifecycle.State(shape >> (4 * i) & 7 % uint32(lifecycle.NumStates)))
			c.setWeight(shape >> (4*i + 3) & 1)
			c.setTier(shape >> 24 & uint32(i) & 1)
		}
		if len(cookie) > sticky.TagLen && bits&0x200 != 0 {
			cookie = string(cs[bits%6].NameTag) + cookie[sticky.TagLen:]
		}
		if len(clientID) > sticky.TagLen && bits&0x400 != 0 {
			clientID = string(cs[bits%3].Tag) + clientID[sticky.TagLen:]
		}
		r := &RoutingKeys{
			ClientID: clientID, Cookie: cookie, IP: testIP(int(bits)), SeveralCookies: bits&0x10 != 0,
			Handshake: bits&1 != 0, Upgrade: bits&2 != 0, Faye: bits&4 != 0,
		}
		if bits&8 != 0 {
			r.Kind = KindAppRequest
		}
		s, o := testSnapshot(cs...), testOptions(uint64(bits))
		o.keys = Keys{ClientID: bits&0x20 != 0, Cookie: bits&0x40 != 0, IP: bits&0x80 != 0}
		o.learnt = func(id string) (sticky.Tag, bool) { return cs[4].NameTag, id == "foreign" }
		d := route(r, s, o)
		there := false
		for _, c := range s.Comets {
			there = there || c == d.Comet
		}
		switch {
		case d.Reason == "":
			t.Errorf("no reason: %+v", d)
		case d.Comet != nil && (!there || !d.Comet.IsAlive() || d.Owner != nil):
			t.Errorf("to a comet in state %s: %+v", d.Comet.State(), d)
		case d.Comet == nil && d.Owner == nil && d.Reason != ReasonNoComet && d.Reason != ReasonPageNoComet:
			t.Errorf("nobody, for the reason %s", d.Reason)
		case d.Owner != nil && (d.Owner.IsAlive() || r.Kind == KindAppRequest || r.Handshake):
			t.Errorf("answered for %s: %+v", d.Owner.State(), d)
		case d.Comet != nil && r.Handshake && r.Kind == KindBayeux && d.Comet.Is(lifecycle.Draining):
			t.Errorf("a session begins at one that drains: %+v", d)
		}
		if d.SetCookie != "" {
			if tag, _, ok := sticky.SplitCookie(d.SetCookie); !ok || tag != d.Comet.NameTag || !o.keys.Cookie {
				t.Errorf("cookie %q", d.SetCookie)
			}
		}
	})
}
