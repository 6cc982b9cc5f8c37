package hostaddr

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestDetectChange(t *testing.T) {
	const lo = "lo=127.0.0.1/8 lo=::1/128 "
	bound := func(addr string) func(*Watcher) { return func(h *Watcher) { h.AddBound(addr) } }
	told := func(addr string) func(*Watcher) { return func(h *Watcher) { h.AddAdvertised(addr) } }
	url := func(raw string) func(*Watcher) { return func(h *Watcher) { h.AddAdvertisedURL(raw) } }
	for _, c := range []struct {
		name     string
		setting  func(*Watcher)
		was, now string
		want     string // "" for none
	}{
		{"nothing has changed", bound(":80"), lo + "eth0=10.1.2.3/16", lo + "eth0=10.1.2.3/16", ""},
		{"another of the same network", bound(":80"), lo + "eth0=10.1.2.3/16", lo + "eth1=10.1.2.4/16", "10.1.2.4"},
		{"another network, the same interface", bound(":80"), lo + "eth0=10.1.2.3/16", lo + "eth0=192.168.0.4/24", "192.168.0.4"},
		{"IPv6", bound(":80"), lo + "eth0=fd00::3/64", lo + "eth0=fd00::4/64", "fd00::4"},
		{"every interface, told", told("0.0.0.0:80"), lo + "eth0=10.1.2.3/16", lo + "eth0=10.1.2.4/16", "10.1.2.4"},
		{"every interface, bound", bound("0.0.0.0:80"), lo + "eth0=10.1.2.3/16", lo + "eth0=10.1.2.4/16", ""},
		{"of a network", bound("10.1.0.0/16:80"), lo + "eth0=10.1.2.3/16 eth1=10.2.0.1/16", lo + "eth0=10.1.2.4/16 eth1=10.2.0.1/16", "10.1.2.4"},
		{"of a network that it left", bound("10.1.0.0/16:80"), lo + "eth0=10.1.2.3/16", lo + "eth0=10.2.2.4/16", ""},
		{"of an interface", bound("eth1:80"), lo + "eth0=10.1.2.3/16 eth1=10.2.0.1/16", lo + "eth0=10.1.2.3/16 eth1=10.2.0.2/16", "10.2.0.2"},
		{"of an interface that has gone", bound("eth1:80"), lo + "eth0=10.1.2.3/16 eth1=10.2.0.1/16", lo + "eth0=10.1.2.3/16", ""},
		{"URL of a network", url("http://10.1.0.0/16:80/cometd"), lo + "eth0=10.1.2.3/16", lo + "eth0=10.1.2.4/16", "10.1.2.4"},
		{"URL of an interface, IPv6", url("https://eth0:80/cometd"), lo + "eth0=fd00::3/64", lo + "eth0=fd00::4/64", "fd00::4"},

		{"written in full", bound("10.1.2.3:80"), lo + "eth0=10.1.2.3/16", lo + "eth0=10.1.2.4/16", ""},
		{"URL, written in full", url("http://10.1.2.3:80/cometd"), lo + "eth0=10.1.2.3/16", lo + "eth0=10.1.2.4/16", ""},
		{"a name", told("comet:80"), lo + "eth0=10.1.2.3/16", lo + "eth0=10.1.2.4/16", ""},

		{"off the network", bound(":80"), lo + "eth0=10.1.2.3/16", lo, ""},
		{"off the network, link-local", bound("eth0:80"), lo + "eth0=10.1.2.3/16", lo + "eth0=169.254.3.3/16", ""},
		{"off the network, IPv6 is left", bound(":80"), lo + "eth0=10.1.2.3/16 eth0=2001:db8::1/64", lo + "eth0=2001:db8::1/64", ""},
		{"off the network, containers are left", bound(":80"), lo + "eth0=10.1.2.3/16 docker0=172.17.0.1/16", lo + "docker0=172.17.0.1/16", ""},
		{"off the network, a VPN is left", bound(":80"), lo + "eth0=10.1.2.3/16", lo + "tun0=10.8.0.9/24", ""},
		{"several", bound(":80"), lo + "eth0=10.1.2.3/16", lo + "eth0=10.1.2.4/16 eth1=10.1.2.5/16", ""},
		{"a floating address comes", bound(":80"), lo + "eth0=10.1.2.3/16", lo + "eth0=10.1.2.3/16 eth0=10.1.0.50/16", ""},
		{"a floating address goes", bound(":80"), lo + "eth0=10.1.2.3/16 eth0=10.1.0.50/16", lo + "eth0=10.1.2.3/16", ""},
		{"beside a floating address", bound(":80"), lo + "eth0=10.1.2.3/16", lo + "eth0=10.1.2.4/16 eth0=10.1.0.50/16", "10.1.2.4"},
		{"one of two", func(h *Watcher) { h.AddBound("eth0:80"); h.AddBound("eth1:80") },
			lo + "eth0=10.1.2.3/16 eth1=10.2.0.1/16", lo + "eth0=10.1.2.4/16", ""},
		{"both", func(h *Watcher) { h.AddBound("eth0:80"); h.AddBound("eth1:80") },
			lo + "eth0=10.1.2.3/16 eth1=10.2.0.1/16", lo + "eth0=10.1.2.4/16 eth1=10.2.0.2/16", "10.2.0.2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := Watcher{interfaces: fakeInterfaces(c.was)}
			c.setting(&h)
			all, _ := fakeInterfaces(c.now)()
			var present []netip.Addr
			for _, a := range all {
				present = append(present, a.Addr())
			}
			h.interfaces = func() ([]ownAddr, error) { return all, nil }
			from, to := h.detectChange(present)
			if got := to.String(); to.IsValid() != (c.want != "") || (to.IsValid() && got != c.want) {
				t.Errorf("from %v to %v, want %q", from, to, c.want)
			}
			h.interfaces = func() ([]ownAddr, error) { return nil, errors.New("no permission") }
			if _, to := h.detectChange(present); to.IsValid() {
				t.Errorf("to %v, though the interfaces cannot be read", to)
			}
			if _, to := h.detectChange(nil); to.IsValid() {
				t.Errorf("to %v, though the addresses cannot be read", to)
			}
		})
	}
}

// A new address counts once two checks in a row have seen it.
func TestChangeMustBeSeenTwice(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a, b, c := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")
		finds := []netip.Addr{{}, b, {}, b, c, c, b}
		began, looks := time.Now(), 0
		from, to := waitUntilStable(t.Context(), func() (netip.Addr, netip.Addr) {
			looks++
			return a, finds[looks-1]
		})
		if from != a || to != c || looks != 6 || time.Since(began) != 6*checkPeriod {
			t.Errorf("from %v to %v after %d looks and %v", from, to, looks, time.Since(began))
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if _, to := waitUntilStable(ctx, func() (from, to netip.Addr) { return from, to }); to.IsValid() {
			t.Errorf("moved to %v", to)
		}
	})
}

func TestAddressThatComesLate(t *testing.T) {
	t.Parallel()
	const (
		bridge, ipv6, ipv4 = "docker0=172.17.0.1/16", "eth0=2001:db8::5/64", "eth0=10.1.2.3/16"
		soon               = 5 * time.Second
	)
	alone := func(time.Duration) bool { return true }
	for name, c := range map[string]struct {
		first, late string
		after       time.Duration
		isAlone     func(age time.Duration) bool
		moves       bool
	}{
		"after a bridge":             {bridge, ipv4, soon, alone, true},
		"after IPv6":                 {ipv6, ipv4, soon, alone, true},
		"just in time":               {bridge, ipv4, 5*time.Minute - soon, alone, true},
		"too late":                   {bridge, ipv4, 5 * time.Minute, alone, false},
		"after IPv4":                 {"eth0=203.0.113.5/24", ipv4, soon, alone, false},
		"on another interface":       {ipv6, "tun0=10.8.0.9/24", soon, alone, false},
		"with a link":                {ipv6, ipv4, soon, func(time.Duration) bool { return false }, false},
		"after a link that has gone": {ipv6, ipv4, soon, func(age time.Duration) bool { return age != checkPeriod }, false},
		"at a balancer":              {bridge, ipv4, soon, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				began := time.Now()
				w := Watcher{interfaces: func() ([]ownAddr, error) {
					if time.Since(began) < c.after {
						return fakeInterfaces(c.first)()
					}
					return fakeInterfaces(c.first + " " + c.late)()
				}}
				if c.isAlone != nil {
					w.IsAlone = func() bool { return c.isAlone(time.Since(began)) }
				}
				w.AddBound(":80")
				ctx, cancel := context.WithTimeout(t.Context(), c.after+soon)
				defer cancel()
				from, to := w.waitForChange(ctx, func() []netip.Addr { return []netip.Addr{w.found[0].at.Addr()} })
				if to.IsValid() != c.moves || (c.moves && to.String() != "10.1.2.3") {
					t.Errorf("got a change from %v to %v, want one to 10.1.2.3: %t", from, to, c.moves)
				}
			})
		})
	}
}
