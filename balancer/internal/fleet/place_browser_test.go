package fleet

import (
	"net/netip"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

var firstPage = RoutingKeys{Kind: KindAppRequest, Browser: true, Navigates: true, IP: testIP(1)}

// busiest routes a request n times, and returns how many the busiest server has got.
func (b *testFleet) busiest(r RoutingKeys, n int) (most int) {
	got := map[*Comet]int{}
	for range n {
		c := b.fleet.Route(&r).Comet
		got[c]++
		most = max(most, got[c])
	}
	return most
}

func TestOfficeStaysTogetherUntilItIsLarge(t *testing.T) {
	t.Parallel()
	for _, servers := range []int{2, 3, 10} {
		for users, want := range map[int]int{48: 48, 1000: 1310 / servers} {
			testenv.Run(t, func(t *testing.T) {
				b := startSettled(t, hosts(servers))
				if got := b.busiest(firstPage, users); got > want || (users == want && got != users) {
					t.Errorf("of %d users at %d servers, one got %d; want about %d", users, servers, got, want)
				}
			})
		}
	}
}

func TestWhatOverflows(t *testing.T) {
	t.Parallel()
	post, withCookie := firstPage, firstPage
	post.Navigates, withCookie.HasCookies = false, true
	for name, c := range map[string]struct {
		place   Place
		request RoutingKeys
		spreads bool
	}{
		"a POST":               {PlaceAuto, post, false},
		"a possible login":     {PlaceAuto, withCookie, false},
		"a page, by address":   {PlaceIP, firstPage, false},
		"a POST, by load":      {PlaceLoad, post, true},
		"a page, by overflows": {PlaceAuto, firstPage, true},
	} {
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(2))
			b.reload(func(s *Settings) { s.Place = c.place })
			b.busiest(firstPage, 500)
			usual, elsewhere := chooseByHash(b.fleet.Snapshot().Comets, testKey(1)), false
			for range 50 {
				b.fleet.Route(&firstPage)
				elsewhere = elsewhere || b.fleet.Route(&c.request).Comet != usual
			}
			if elsewhere != c.spreads {
				t.Errorf("%s has left its address's server: %v, want %v", name, elsewhere, c.spreads)
			}
		})
	}
}

func TestNewServerCausesNoOverflow(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		for i := range 2000 {
			if i == 1000 {
				b.setList(hosts(4)...)
			}
			r := firstPage
			r.IP = testIP(i)
			if got := b.fleet.Route(&r).Reason; got != ReasonPageIP {
				t.Fatalf("browser %d was placed by %s, want its address", i, got)
			}
		}
	})
}

func TestEarlierBrowsersAreForgotten(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.reload(func(s *Settings) { s.CheckInterval = time.Minute })
		b.busiest(firstPage, 1000)
		b.after(6 * time.Hour)
		if got := b.busiest(firstPage, 40); got != 40 {
			t.Errorf("%d of 40 users stay together", got)
		}
	})
}

// A monitor that keeps no cookies looks like an office, and fills the server of its address.
func TestLoneUsersDoNotOverflowBesideAHeavyAddress(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(3))
		b.busiest(firstPage, 300)
		for i := 2; i < 200; i++ {
			b.busiest(firstPage, 5)
			user := firstPage
			user.IP = testIP(i)
			if got := b.fleet.Route(&user).Reason; got != ReasonPageIP {
				t.Fatalf("user %d was placed by %s, want the address", i, got)
			}
		}
	})
}

func TestOfficeSpreadsAmongManyOtherAddresses(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		overflowed := 0
		for i := range 3000 {
			colleague, stranger := firstPage, firstPage
			colleague.IP = netip.AddrFrom16([16]byte{0: 0x20, 14: byte(i >> 8), 15: byte(i)}) // all in one /64
			stranger.IP = testIP(i)
			if b.fleet.Route(&colleague).Reason != ReasonPageIP {
				overflowed++
			}
			if got := b.fleet.Route(&stranger).Reason; got != ReasonPageIP {
				t.Fatalf("stranger %d was placed by %s, want the address", i, got)
			}
		}
		// The office's server would get 4,500 of 6,000 browsers, and its bound is 3,750.
		if overflowed < 600 {
			t.Errorf("%d browsers of the office have overflowed, want about 750", overflowed)
		}
	})
}

func TestAddressCountsAreBoundedAndNeverTooHigh(t *testing.T) {
	t.Parallel()
	const office, smallOffice = 0, 1
	var counts addressCounts
	for range heavyBrowsers - 1 {
		counts.add(smallOffice)
	}
	for key := uint64(2); key < 100_000; key++ {
		counts.add(key)
		if key%100 == 0 {
			counts.add(office)
		}
		if counts.isHeavy(key) || counts.isHeavy(smallOffice) || len(counts.browsers) > maxCountedAddresses {
			t.Fatalf("after %d addresses, a light one is heavy, or too many are counted (%d)", key, len(counts.browsers))
		}
	}
	if !counts.isHeavy(office) {
		t.Error("an address with a hundredth of all browsers is not heavy")
	}
	for range 100 {
		counts.decay()
	}
	if got := len(counts.browsers); got != 0 {
		t.Errorf("%d addresses are left after a long time, want none", got)
	}
}
