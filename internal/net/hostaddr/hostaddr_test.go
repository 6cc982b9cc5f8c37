package hostaddr

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

// fakeInterfaces parses a text like "lo=127.0.0.1/8 eth0=10.1.2.3/16". An address that ends with * is marked.
func fakeInterfaces(text string) func() ([]ownAddr, error) {
	return func() (addrs []ownAddr, err error) {
		for _, a := range strings.Fields(text) {
			on, network, _ := strings.Cut(a, "=")
			network, isMarked := strings.CutSuffix(network, "*")
			addrs = append(addrs, ownAddr{netip.MustParsePrefix(network), on, isMarked})
		}
		return addrs, nil
	}
}

func TestResolve(t *testing.T) {
	const (
		lo       = "lo=127.0.0.1/8 lo=::1/128 "
		one      = lo + "eth0=10.1.2.3/16 eth0=fe80::1/64 eth0=fd00::1/64 eth1=8.8.8.8/24 tail0=100.64.0.9/10"
		two      = lo + "eth0=10.1.2.3/16 eth1=192.168.0.9/24 eth1=fd00::9/64 eth1=fe80::9/64"
		floating = lo + "eth0=10.1.2.3/16 eth0=10.1.0.50/16 eth0=10.1.0.51/32"
	)
	for _, c := range []struct {
		name, addr, has string
		dialled         bool
		want, says      string
	}{
		{"complete", "127.0.0.1:8080", "", false, "127.0.0.1:8080", ""},
		{"complete, IPv6", "[fe80::1%eth0]:8080", two, false, "[fe80::1%eth0]:8080", ""},
		{"a name", "comet:7946", two, true, "comet:7946", ""},
		{"completed", ":8080", one, false, "10.1.2.3:8080", ""},
		{"port 0", ":0", one, false, "10.1.2.3:0", ""},
		{"IPv6 only", ":8080", lo + "eth0=fd00::1/64 eth0=2001:db8::1/64", false, "[fd00::1]:8080", ""},
		{"of a provider", ":8080", lo + "eth0=100.64.3.2/10", false, "100.64.3.2:8080", ""},
		{"of a test bed", ":8080", lo + "eth0=198.18.0.5/15 eth0=fe80::1/64", false, "198.18.0.5:8080", ""},
		{"public", ":8080", lo + "eth0=8.8.8.8/24", false, "8.8.8.8:8080", ""},
		{"public, of both kinds", ":8080", lo + "eth0=2001:db8::1/64 eth0=8.8.8.8/24", false, "8.8.8.8:8080", ""},
		{"public, IPv6", ":8080", lo + "eth0=2001:db8::1/64 eth0=fe80::1/64", true, "[2001:db8::1]:8080", ""},
		{"beside Docker's bridges", ":8080", lo + "docker0=172.17.0.1/16 br-0123456789ab=172.18.0.1/16 eth0=8.8.8.8/24", true, "8.8.8.8:8080", ""},
		{"beside Swarm's bridge", ":8080", lo + "docker_gwbridge=172.18.0.1/16 eth0=8.8.8.8/24", true, "8.8.8.8:8080", ""},
		{"Docker's bridge alone", ":8080", lo + "docker0=172.17.0.1/16 eth0=fe80::1/64", false, "172.17.0.1:8080", ""},
		{"Docker's bridge, asked for", "docker0:8080", one + " docker0=172.17.0.1/16", false, "172.17.0.1:8080", ""},
		{"one on two interfaces", ":8080", lo + "eth0=10.1.2.3/16 macvlan0=10.1.2.3/16", false, "10.1.2.3:8080", ""},
		{"none", ":8080", lo + "eth0=fe80::1/64", false, "", "this node has no address that others can reach"},
		{"several", ":8080", two, false, "", "this node has several addresses; its addresses are 10.1.2.3 (eth0), 192.168.0.9 (eth1), fd00::9 (eth1), 127.0.0.1 (lo), ::1 (lo); use one of them, its network as in 10.1.0.0/16:PORT, or its interface as in eth0:PORT"},
		{"every interface, to listen", "0.0.0.0:8080", two, false, "0.0.0.0:8080", ""},
		{"every interface, to be told", "0.0.0.0:8080", one, true, "10.1.2.3:8080", ""},
		{"every interface, IPv6, to be told", "[::]:8080", one, true, "10.1.2.3:8080", ""},
		{"every interface, several", "0.0.0.0:8080", two, true, "", "several"},
		{"no port", "10.1.2.3", one, false, "", "is not HOST:PORT"},

		{"by network", "192.168.0.0/24:7946", two, false, "192.168.0.9:7946", ""},
		{"by a wider network", "192.0.0.0/8:7946", two, true, "192.168.0.9:7946", ""},
		{"by network, written with an address", "192.168.0.77/24:7946", two, false, "192.168.0.9:7946", ""},
		{"by network, IPv6", "[fd00::/64]:7946", two, false, "[fd00::9]:7946", ""},
		{"by network, loopback", "127.0.0.0/8:1", two, false, "127.0.0.1:1", ""},
		{"by network, none", "172.16.0.0/12:7946", two, false, "", "no address in 172.16.0.0/12; its addresses are 10.1.2.3 (eth0)"},
		{"by network, several", "10.1.0.0/16:7946", lo + "eth0=10.1.2.3/16 eth1=10.1.2.4/16", false, "", "several"},
		{"by no network", "10.1.0.0/99:7946", two, false, "", "is not a network"},
		{"by interface", "eth1:7946", two, false, "192.168.0.9:7946", ""},
		{"by interface, loopback", "lo:7946", two, false, "127.0.0.1:7946", ""},
		{"by interface, several", "eth0:7946", lo + "eth0=fd00::50/64 eth0=fd00::3/64", false, "", "several"},

		{"floating", ":8080", floating, false, "10.1.2.3:8080", ""},
		{"floating, by network", "10.1.0.0/16:8080", floating, false, "10.1.2.3:8080", ""},
		{"floating, by interface", "eth0:8080", floating, false, "10.1.2.3:8080", ""},
		{"floating, asked for", "10.1.0.50/32:8080", floating, false, "10.1.0.50:8080", ""},
		{"floating, beside another interface", ":8080", floating + " eth1=192.168.0.9/24", false, "", "several"},
		{"private after public", ":8080", lo + "eth0=8.8.8.8/24 eth0=10.1.2.3/16", false, "10.1.2.3:8080", ""},
		{"floating, IPv6", ":8080", lo + "eth0=fd00::50/64* eth0=fd00::3/64 eth0=fd00::51/128*", false, "[fd00::3]:8080", ""},
		{"marked, alone", ":8080", lo + "eth0=fd00::3/64* eth0=fe80::1/64", false, "[fd00::3]:8080", ""},
		{"all marked", ":8080", lo + "eth0=fd00::50/64* eth0=fd00::3/64*", false, "", "several"},
		{"marked, beside another interface", ":8080", lo + "eth0=fd00::3/64* eth1=fd01::3/64", false, "", "several"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := resolveAddr(c.addr, c.dialled, fakeInterfaces(c.has))
			if got != c.want || (err == nil) != (c.says == "") {
				t.Fatalf("%q, %v; want %q", got, err, c.want)
			}
			if err != nil && !strings.Contains(err.Error(), c.says) {
				t.Errorf("says %q, want %q", err, c.says)
			}
		})
	}
	// On the machine itself: whatever it has, a complete address stays.
	if got, err := Resolve("0.0.0.0:1"); got != "0.0.0.0:1" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
	if addrs, err := ownAddrs(); err != nil || len(addrs) == 0 {
		t.Errorf("this machine's addresses: %v, %v", addrs, err)
	}
}

func TestMarkedAddrs(t *testing.T) {
	t.Parallel()
	const table = `fd000000000000000000000000000001 02 40 00 80     eth0
fd000000000000000000000000000002 02 40 00 82     eth0
fd000000000000000000000000000003 02 80 00 a0     eth0
fd000000000000000000000000000004 1a2 40 00 01     eth1
fd000000000000000000000000000005 02 40 00 00     eth0
fd00 02
`
	if got, want := fmt.Sprint(markedAddrs(table)), "[fd00::2 fd00::3 fd00::4]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A host name is accepted even if the interfaces cannot be listed.
func TestResolveWithoutInterfaces(t *testing.T) {
	unreadable := func() ([]ownAddr, error) { return nil, errors.New("no permission") }
	for addr, want := range map[string]string{"comet:7946": "comet:7946", "10.1.2.3:80": "10.1.2.3:80", ":80": "", "10.1.0.0/16:80": ""} {
		got, err := resolveAddr(addr, false, unreadable)
		if got != want || (want == "" && (err == nil || !strings.Contains(err.Error(), "no permission"))) {
			t.Errorf("%s: %q, %v; want %q", addr, got, err, want)
		}
	}
}

// The format of an address is checked without listing the interfaces.
func TestCheckFormat(t *testing.T) {
	for _, c := range []struct {
		addr         string
		well, chosen bool
	}{
		{"10.1.2.3:80", true, false},
		{"comet:80", true, false},
		{":80", true, true},
		{"10.1.0.0/16:80", true, true},
		{"[fd00::/64]:80", true, true},
		{"10.1.0.0/99:80", false, true},
		{"10.1.2.3", true, false}, // others complain of it
	} {
		if err := CheckFormat(c.addr); (err == nil) != c.well {
			t.Errorf("%s: %v", c.addr, err)
		}
		if IsIncomplete(c.addr) != c.chosen {
			t.Errorf("%s: to be chosen: %v", c.addr, !c.chosen)
		}
	}
}

func TestResolveURL(t *testing.T) {
	const has = "lo=127.0.0.1/8 eth0=10.1.2.3/16 eth1=fd00::9/64"
	for _, c := range []struct{ raw, want, sample string }{
		{"http://comet:8081/cometd", "http://comet:8081/cometd", ""},
		{"https://10.9.9.9/a/b/24", "https://10.9.9.9/a/b/24", ""},
		{"http://[fd00::1]:80/cometd", "http://[fd00::1]:80/cometd", ""},
		{"http://eth0:8081/cometd", "http://10.1.2.3:8081/cometd", ""},
		{"http://eth1/cometd", "http://[fd00::9]/cometd", ""},
		{"http://10.1.0.0/16:8081/cometd", "http://10.1.2.3:8081/cometd", "http://10.1.0.0:8081/cometd"},
		{"https://[fd00::/64]:8081/cometd", "https://[fd00::9]:8081/cometd", "https://[fd00::]:8081/cometd"},
		{"http://10.2.0.0/16:8081/cometd", "", "http://10.2.0.0:8081/cometd"},
		{"http://u@eth0:8081/cometd", "http://u@eth0:8081/cometd", ""}, // which is refused elsewhere
		{"://", "://", ""},
	} {
		got, err := resolveURL(c.raw, fakeInterfaces(has))
		if got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s: %q, %v; want %q", c.raw, got, err, c.want)
		}
		if c.sample == "" {
			c.sample = c.raw
		}
		if got := SampleURL(c.raw); got != c.sample {
			t.Errorf("the form of %s: %q, want %q", c.raw, got, c.sample)
		}
	}
}
