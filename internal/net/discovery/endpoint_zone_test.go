package discovery

import (
	"net/url"
	"testing"
)

func TestZoneOfALinkLocalAddressIsKept(t *testing.T) {
	t.Parallel()
	e, err := ParseURL("https://[FE80::1%25enP1s0]:8081")
	if err != nil || e.Addr != "[fe80::1%enP1s0]:8081" || e.CertName() != "fe80::1" {
		t.Fatalf("got %+v with the name %q and the error %v, want the zone in the address alone", e, e.CertName(), err)
	}
	if got := e.HostHeader(); got != "[fe80::1]:8081" {
		t.Errorf("got the Host header %q, want it without the zone", got)
	}
	if again, err := ParseURL(e.Origin); err != nil || again.Addr != e.Addr {
		t.Errorf("%s gave %+v and the error %v, want the same address", e.Origin, again, err)
	}
	if u, err := url.Parse("http://" + e.URLHost()); err != nil || u.Host != e.Addr {
		t.Errorf("got the URL %v and the error %v, want the host %s", u, err, e.Addr)
	}
}
