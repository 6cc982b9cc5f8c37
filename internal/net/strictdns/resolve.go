package strictdns

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"
)

// LookupTimeout leaves the system's resolver time to give up on two name servers and ask a third.
const LookupTimeout = 15 * time.Second

// lookup is one DNS lookup, which all dials of a name share while it runs.
type lookup struct {
	began time.Time
	done  chan struct{}

	// These are set before done is closed.
	found []netip.Addr
	err   error
}

// Resolve returns at least one address of host to dial, or an error. It asks DNS each time, so that a host that moves is followed
// at once. If the lookup fails, or has run for longer than patience, the last addresses stand in for it, with favourite first
// if it is one of them. A slow lookup continues in the background, and its result serves the dials that come later.
func (r *Resolver) Resolve(ctx context.Context, host string, patience time.Duration, favourite netip.Addr) ([]netip.Addr, error) {
	return r.await(ctx, host, r.joinLookup(host), patience, favourite)
}

func (r *Resolver) await(ctx context.Context, host string, l *lookup, patience time.Duration, favourite netip.Addr) ([]netip.Addr, error) {
	impatient := time.After(time.Until(l.began.Add(patience)))
	var failure error
	for failure == nil {
		select {
		case <-l.done:
			if failure = l.err; failure == nil {
				return l.found, nil
			}
		case <-impatient:
		case <-ctx.Done():
			err := ctx.Err()
			return nil, &net.DNSError{Name: host, Err: err.Error(), UnwrapErr: err, IsTimeout: errors.Is(err, context.DeadlineExceeded)}
		}
		if known := r.Known(host); len(known) > 0 {
			if i := slices.Index(known, favourite); i > 0 {
				known[0], known[i] = known[i], known[0]
			}
			return known, nil
		}
	}
	return nil, failure
}

// Known returns a copy of the last addresses of host.
func (r *Resolver) Known(host string) []netip.Addr {
	return slices.Clone(r.recall(question{"ip", host}).addresses)
}

// Forget keeps an address of host from standing in, until DNS returns it again.
func (r *Resolver) Forget(host string, ip netip.Addr) {
	r.remember(question{"ip", host}, func(m *memory) {
		m.addresses = slices.DeleteFunc(slices.Clone(m.addresses), func(other netip.Addr) bool { return other == ip })
	})
}

// joinLookup returns the running lookup of host, or starts one.
func (r *Resolver) joinLookup(host string) (l *lookup) {
	r.remember(question{"ip", host}, func(m *memory) {
		if m.running == nil {
			m.running = &lookup{began: time.Now(), done: make(chan struct{})}
			go r.runLookup(cmp.Or(r.Life, context.Background()), host, m.running)
		}
		l = m.running
	})
	return l
}

func (r *Resolver) runLookup(ctx context.Context, host string, l *lookup) {
	defer close(l.done)
	q := question{"ip", host}
	l.found, l.err = r.lookUpInTime(ctx, r.LookupIPAddr, host) // Unlike LookupNetIP, it keeps the zones of IPv6 addresses.
	var partial []netip.Addr
	if fullName := r.recall(q).fullName; HasFailedQuery(l.err) && fullName != "" {
		// The other query may still work, and show where the host is now. The full name leads to no stranger.
		partial, _ = r.lookUpInTime(ctx, r.base().LookupIPAddr, fullName)
	}
	r.remember(q, func(m *memory) {
		m.running = nil
		switch {
		case l.err == nil:
			m.addresses = l.found
		case len(partial) > 0:
			m.addresses = withMissingFamily(partial, m.addresses)
		case isUnknown(m.fullName, l.err) && !r.KeepIfUnknown:
			m.addresses = nil
		}
	})
	if r.AfterLookup != nil && ctx.Err() == nil {
		r.AfterLookup(time.Since(l.began), l.err)
	}
}

// lookUpInTime returns at least one address, in the resolver's order of preference, or an error.
func (r *Resolver) lookUpInTime(ctx context.Context, ask func(context.Context, string) ([]net.IPAddr, error), name string) (all []netip.Addr, err error) {
	if r.TestLookup != nil {
		ask = r.TestLookup
	}
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	ips, err := ask(ctx, name)
	for _, ip := range ips {
		if addr, ok := netip.AddrFromSlice(ip.IP); ok {
			all = append(all, addr.Unmap().WithZone(ip.Zone))
		}
	}
	if err == nil && len(all) == 0 {
		err = &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
	}
	return all, err
}

// isUnknown reports whether the error of a lookup means that nobody has the name. For a name without a domain, so does a
// failure other than a timeout: Docker responds with SERVFAIL for a stopped container, and gives its address to the next one.
func isUnknown(fullName string, err error) bool {
	hasDomain := strings.Contains(strings.TrimSuffix(fullName, "."), ".")
	return !HasFailedQuery(err) || (!hasDomain && !os.IsTimeout(err))
}

// withMissingFamily completes a partial answer with the last addresses of each IP family that it lacks.
func withMissingFamily(partial, last []netip.Addr) []netip.Addr {
	all := slices.Clone(partial)
	for _, old := range last {
		if !slices.ContainsFunc(partial, func(ip netip.Addr) bool { return ip.Is4() == old.Is4() }) {
			all = append(all, old)
		}
	}
	return all
}
