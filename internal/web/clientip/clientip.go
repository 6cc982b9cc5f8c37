// Package clientip finds the address of a client behind proxies: X-Forwarded-For is believed as far as trusted
// proxies wrote it.
package clientip

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// Proxies are the networks of trusted proxies.
type Proxies struct{ trusted []netip.Prefix }

// ParseProxies reads networks in CIDR form and single addresses. The error names every bad one.
func ParseProxies(list []string) (Proxies, error) {
	var p Proxies
	var errs []error
	for _, entry := range list {
		s := strings.TrimSpace(entry)
		if addr, err := netip.ParseAddr(s); err == nil {
			addr = Normalize(addr)
			p.trusted = append(p.trusted, netip.PrefixFrom(addr, addr.BitLen()))
			continue
		}
		net, err := netip.ParsePrefix(s)
		if err != nil {
			errs = append(errs, fmt.Errorf("%q is neither a network like 10.0.0.0/8 nor an address", entry))
			continue
		}
		p.trusted = append(p.trusted, net.Masked())
	}
	return p, errors.Join(errs...)
}

// IsTrusted reports whether an address belongs to a trusted proxy.
func (p Proxies) IsTrusted(a netip.Addr) bool {
	for _, net := range p.trusted {
		if net.Contains(a) {
			return true
		}
	}
	return false
}

// ClientAddr returns the address of the client whose request came from remote with these X-Forwarded-For headers:
// reading them from the right, the first address that is not a trusted proxy's. Each proxy appends the address
// that it was called from, so anything further left may be forged. An element that is no address ends the
// search at the proxy that wrote it.
func (p Proxies) ClientAddr(remote netip.Addr, forwarded [][]byte) netip.Addr {
	at := Normalize(remote)
	if len(p.trusted) == 0 {
		return at
	}
	for i := len(forwarded) - 1; i >= 0; i-- {
		for h := forwarded[i]; ; {
			if !p.IsTrusted(at) {
				return at
			}
			comma := bytes.LastIndexByte(h, ',')
			hop, ok := parseHop(string(bytes.TrimSpace(h[comma+1:])))
			if !ok {
				return at
			}
			at = hop
			if comma < 0 {
				break
			}
			h = h[:comma]
		}
	}
	return at
}

// parseHop reads an element of X-Forwarded-For: an address, to which some proxies add a port.
func parseHop(s string) (netip.Addr, bool) {
	if a, err := netip.ParseAddr(s); err == nil {
		return Normalize(a), true
	}
	if ap, err := netip.ParseAddrPort(s); err == nil {
		return Normalize(ap.Addr()), true
	}
	if strings.HasPrefix(s, "[") && strings.HasSuffix(s, "]") {
		if a, err := netip.ParseAddr(s[1 : len(s)-1]); err == nil {
			return Normalize(a), true
		}
	}
	return netip.Addr{}, false
}

// Normalize makes addresses comparable: IPv4 within IPv6 becomes IPv4, and the zone goes.
func Normalize(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }
