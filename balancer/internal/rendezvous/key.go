package rendezvous

import (
	"net/netip"

	"github.com/cespare/xxhash/v2"
)

// Prefixes are how many bits of a client's address it is routed by.
type Prefixes struct{ V4, V6 int }

// Key is the hash of a client's network. The bits beyond the prefix are zero in it, so
// that it is the same for all addresses of the network, on all balancers.
func (p Prefixes) Key(a netip.Addr) uint64 {
	n := p.V6
	if a.Is4() {
		n = p.V4
	}
	net, err := a.Prefix(n)
	if err != nil {
		return xxhash.Sum64(nil) // no address at all
	}
	a = net.Addr()
	if a.Is4() {
		b := a.As4()
		return xxhash.Sum64(b[:])
	}
	b := a.As16()
	return xxhash.Sum64(b[:])
}

// Hash is the hash of a name, or of a key.
func Hash(key string) uint64 { return xxhash.Sum64String(key) }
