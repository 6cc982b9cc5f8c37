package fleet

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/rendezvous"
	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Comets, snapshots and requests for the tests of decisions: no sockets, no fleet.

// testComet has the name, a tag when it gossips, and an address of its own.
func testComet(name string, tag sticky.Tag, s lifecycle.State) *Comet {
	origin := "http://" + name + ":80"
	if tag == "" {
		name = origin
	}
	c := newComet(discovery.Endpoint{Origin: origin, Addr: strings.TrimPrefix(origin, "http://"), URL: origin}, name, tag, time.Time{})
	c.Load = &Load{}
	c.state.Store(uint32(s))
	return c
}

func testTag(i int) sticky.Tag { return sticky.Tag(fmt.Sprintf("tag%05d", i)) }

// gossiping makes n healthy comets of ours, listedOnly n healthy ones of a list.
func gossiping(n int) (cs []*Comet) {
	for i := range n {
		cs = append(cs, testComet(fmt.Sprintf("comet-%d", i), testTag(i), lifecycle.Healthy))
	}
	return cs
}

func listedOnly(n int) (cs []*Comet) {
	for i := range n {
		cs = append(cs, testComet(fmt.Sprintf("10.0.0.%d", i), "", lifecycle.Healthy))
	}
	return cs
}

// testSnapshot is ready and knows the comets, those that are gone by their tags only.
func testSnapshot(cs ...*Comet) *Snapshot {
	s := &Snapshot{Ready: true, byLabel: map[string]*Comet{}, byTag: map[sticky.Tag]*Comet{}, byNameTag: map[sticky.Tag]*Comet{}}
	for _, c := range cs {
		if !c.Is(lifecycle.Gone) {
			s.Comets = append(s.Comets, c)
		}
		if c.Tag != "" {
			s.byTag[c.Tag] = c
		}
		s.byNameTag[c.urlTag], s.byLabel[c.label] = c, c
	}
	for _, c := range cs {
		s.byNameTag[c.NameTag] = c
	}
	return s
}

func allKeys() Keys { return Keys{ClientID: true, Cookie: true, IP: true} }

func testOptions(seed uint64) routeOptions {
	rng := rand.New(rand.NewPCG(seed, 1))
	return routeOptions{
		place: PlaceAuto, keys: allKeys(), prefixes: defaultPrefixes, slowStart: 10 * time.Second, now: time.Now,
		choose: rng.IntN,
		mint:   func(t sticky.Tag) string { return sticky.Repin(t, "minted0minted0mint") },
	}
}

func testIP(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}) }

var defaultPrefixes = rendezvous.Prefixes{V4: 32, V6: 64}

// testKey is that of a client by its address.
func testKey(i int) uint64 { return defaultPrefixes.Key(testIP(i)) }
