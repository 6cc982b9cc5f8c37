package fleet

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// trouble is a condition of a server that is in no fleet.
type trouble struct {
	name  string
	state lifecycle.State
	holds bool // the addresses whose usual server it is stay there
	// more is called once the server has the state. It may be nil.
	more func(c *Comet, address uint64, failures *streakVerdict)
}

func failsChecksWith(s healthcheck.Symptom, since time.Duration) func(*Comet, uint64, *streakVerdict) {
	return func(c *Comet, _ uint64, _ *streakVerdict) {
		c.health.Symptom, c.health.Endpoint = s, s
		c.runs.add(time.Now().Add(-since), &c.health, 1)
		if s == healthcheck.NoResponse {
			c.wasUpBeforeSilence.Store(true)
			c.silentSince.Store(new(time.Now().Add(-since)))
		}
	}
}

var troubles = []trouble{
	{name: "on probation", state: lifecycle.Suspect, holds: true},
	{name: "errors", state: lifecycle.Suspect, holds: true, more: failsChecksWith(healthcheck.ServerError, 0)},
	{name: "silent", state: lifecycle.Suspect, holds: true, more: failsChecksWith(healthcheck.NoResponse, 0)},
	{name: "full", state: lifecycle.Full, holds: true},
	{name: "avoided", state: lifecycle.Suspect, holds: true, more: func(c *Comet, _ uint64, failures *streakVerdict) {
		c.cond, failures.isCredible = lifecycle.Condition{Base: lifecycle.Healthy, Avoided: true}, true
	}},
	{name: "fails the address", state: lifecycle.Healthy, holds: true, more: func(c *Comet, address uint64, failures *streakVerdict) {
		*failures = streakVerdict{isOfOneAddress: true, address: address}
		c.failedClients.add(RetryKey(address))
		c.failedClients.add(c.retryKeyOfTestBrowser())
	}},
	{name: "unknown", state: lifecycle.Unknown},
	{name: "draining", state: lifecycle.Draining},
	{name: "draining, keeps clients", state: lifecycle.Draining, more: func(c *Comet, _ uint64, _ *streakVerdict) { c.keepsClients.Store(true) }},
	{name: "down", state: lifecycle.Down},
	{name: "paused", state: lifecycle.Down, more: failsChecksWith(healthcheck.NoResponse, 0)},
	{name: "silent for long", state: lifecycle.Suspect, more: failsChecksWith(healthcheck.NoResponse, MaxPause)},
	{name: "errors for long", state: lifecycle.Suspect, more: failsChecksWith(healthcheck.ServerError, MaxPause)},
	{name: "untrusted", state: lifecycle.Suspect, more: failsChecksWith(healthcheck.Untrusted, 0)},
	{name: "was down, on probation", state: lifecycle.Suspect, more: func(c *Comet, _ uint64, _ *streakVerdict) { c.recovering = true }},
}

func (c *Comet) retryKeyOfTestBrowser() RetryKey {
	return (&routeOptions{keys: allKeys()}).retryKeyOf(&RoutingKeys{}, nil, sticky.Repin(c.NameTag, testRandom))
}

func oneOf[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// randomSite has healthy comets and listed servers in any mix, and any valid settings. It runs no checks.
func randomSite(seed uint64) (*Fleet, *rand.Rand) {
	rng := rand.New(rand.NewPCG(seed, 2))
	settings := &Settings{
		Keys:  oneOf(rng, Keys{IP: true}, Keys{IP: true}, Keys{IP: true}, allKeys(), Keys{ClientID: true, IP: true}, Keys{Cookie: true, IP: true}, Keys{Cookie: true}),
		Place: oneOf(rng, PlaceAuto, PlaceLoad, PlaceIP), Prefixes: defaultPrefixes, SharedSessions: rng.IntN(5) == 0,
	}
	settings.Learnt = settings.Keys.ClientID && rng.IntN(2) == 0
	if !settings.Keys.IP {
		settings.Place = oneOf(rng, PlaceAuto, PlaceLoad)
	}
	servers := append(gossiping(rng.IntN(3)), listedOnly(rng.IntN(4))...)
	for _, c := range servers {
		c.NoteApplication(!c.Gossips || rng.IntN(4) == 0)
		c.setTier(oneOf[uint32](rng, 0, 0, 0, 0, 1, 2))
		if isMaintenancePage := !c.Gossips && rng.IntN(10) == 0; isMaintenancePage {
			c.speaksBayeux.Store(false)
			c.setTier(3)
		}
		c.setWeight(oneOf[uint32](rng, 0, 1, 1, 1, 2, 5))
	}
	f := &Fleet{options: testOptions(seed), cfg: Config{
		Settings:   func() *Settings { return settings },
		FindLearnt: func(string) (sticky.Tag, bool) { return "", false },
	}}
	f.snap.Store(testSnapshot(servers...))
	return f, rng
}

// troubleSome puts about half of the servers in trouble.
func troubleSome(f *Fleet, rng *rand.Rand, ip netip.Addr) map[*Comet]trouble {
	s, of := f.Snapshot(), map[*Comet]trouble{}
	for _, c := range s.Comets {
		of[c] = oneOf(rng, trouble{name: "healthy", state: lifecycle.Healthy, holds: true}, oneOf(rng, troubles...))
		c.setState(of[c].state)
		var failures streakVerdict
		if of[c].more != nil {
			of[c].more(c, f.AddressKey(ip), &failures)
		}
		c.assessed.Store(new(c.assess(failures)))
		s.HasSuspect = s.HasSuspect || c.Is(lifecycle.Suspect)
		s.hasFailedAddress = s.hasFailedAddress || failures.isOfOneAddress
	}
	return of
}

// requestsFrom returns every kind of request, without cookies and with those that name each server.
func requestsFrom(ip netip.Addr, s *Snapshot) (all []RoutingKeys) {
	for _, r := range []RoutingKeys{
		{Handshake: true}, {Handshake: true, Faye: true}, {Upgrade: true}, {Upgrade: true, CanReattach: true}, {Upgrade: true, Rehandshake: true},
		{ClientID: untagged}, {Kind: KindAppRequest, Endpoint: true},
		{Kind: KindAppRequest}, {Kind: KindAppRequest, Browser: true}, {Kind: KindAppRequest, Browser: true, Navigates: true},
	} {
		r.IP = ip
		all = append(all, r)
		r.HasCookies = true
		all = append(all, r)
		for _, c := range s.Comets {
			r.Cookie = sticky.Repin(c.NameTag, testRandom)
			r.Affinity = r.Cookie
			all = append(all, r)
		}
	}
	return all
}

// routeWithTrialsDue routes a request as if it were the first for a while.
func routeWithTrialsDue(f *Fleet, r RoutingKeys) Decision {
	for _, c := range f.Snapshot().Comets {
		c.trial = trialSchedule{}
	}
	return f.Route(&r)
}

func TestRoutingByAddressAtRandomSites(t *testing.T) {
	t.Parallel()
	for seed := range uint64(5000) {
		f, rng := randomSite(seed)
		s, ip := f.Snapshot(), testIP(int(seed))
		usual := map[work]*Comet{workSession: chooseByHash(s.Comets, testKey(int(seed)))}
		if c := chooseByHashAmong(s.Comets, testKey(int(seed)), workAppRequest.rank); c != nil && c.Weight() > 0 {
			usual[workAppRequest] = c
		}
		of := troubleSome(f, rng, ip)
		for _, r := range requestsFrom(ip, s) {
			var err error
			if f.cfg.Settings().Keys == (Keys{IP: true}) {
				err = checkAddressHasOneServer(f, r, usual, of)
			} else {
				err = checkNewClientGoesByRank(f, r, of)
			}
			if err != nil {
				t.Fatalf("seed %d, settings %+v, request %+v: %v", seed, *f.cfg.Settings(), r, err)
			}
		}
	}
}

// checkAddressHasOneServer expects the same server for an address's handshakes, upgrades and polls, whatever their cookies say.
func checkAddressHasOneServer(f *Fleet, r RoutingKeys, usual map[work]*Comet, of map[*Comet]trouble) error {
	s, w := f.Snapshot(), workSession
	if r.IsForApplication() && s.hasApplication() {
		w = workAppRequest
	}
	want, d := usual[w], routeWithTrialsDue(f, r)
	isHeld := of[want].holds && !want.isMaintenancePage()
	if !isHeld {
		want = chooseByHashAmong(s.Comets, f.AddressKey(r.IP), w.rank)
	}
	switch {
	case w == workAppRequest && s.NumAccepting() == 0: // the site is closed
	case d.Comet != want:
		return fmt.Errorf("goes to a server that is %q, want the one that is %q", of[d.Comet].name, of[want].name)
	case r.Handshake && want != nil:
		if again, ok := f.PickOther(&r, d); ok {
			return fmt.Errorf("is repeated at %s, which its polls will not reach", again.Comet.Name)
		}
	}
	return nil
}

// checkNewClientGoesByRank expects that a client without cookies passes over a server that is worse than a healthy one.
func checkNewClientGoesByRank(f *Fleet, r RoutingKeys, of map[*Comet]trouble) error {
	w := workSession
	if r.Navigates && f.Snapshot().hasApplication() {
		w = workAppRequest
	}
	d := routeWithTrialsDue(f, r)
	if r.HasCookies || d.Comet == nil || d.IsTrial || of[d.Comet].state == lifecycle.Healthy || !(r.beginsSession() || r.Navigates) {
		return nil
	}
	own, _ := w.rank(d.Comet)
	for c, its := range of {
		if rank, _ := w.rank(c); its.name == "healthy" && !c.Backup() && rank < own {
			return fmt.Errorf("goes to a server that is %q, although a healthy one ranks better", of[d.Comet].name)
		}
	}
	return nil
}

func TestAddressReturnsOnlyToAHealthyServer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.reload(func(s *Settings) { s.Keys = Keys{IP: true} })
		poll := RoutingKeys{ClientID: untagged, IP: testIP(1)}
		usual := b.fleet.Route(&poll).Comet
		b.putOnProbation(usual.Addr)
		if !b.mayReach(poll, usual) {
			t.Error("the address leaves a server that is on probation")
		}
		b.refuses(usual.Addr)
		b.until(usual.Addr, lifecycle.Down)
		b.answers(usual.Addr)
		b.until(usual.Addr, lifecycle.Suspect)
		if b.mayReach(poll, usual) {
			t.Error("the address leaves its stand-in for a server that is on probation")
		}
		b.until(usual.Addr, lifecycle.Healthy)
		if !b.mayReach(poll, usual) {
			t.Error("the address does not return to its healthy server")
		}
	})
}
