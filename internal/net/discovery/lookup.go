package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Resolver does DNS lookups, as *net.Resolver does.
type Resolver interface {
	// LookupNetIP looks up the addresses of a host.
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
	// LookupSRV looks up the SRV records of a name.
	LookupSRV(ctx context.Context, service, proto, name string) (cname string, records []*net.SRV, err error)
}

// NewResolver returns a resolver that asks the name server at addr, or the system's if addr is
// empty.
func NewResolver(addr string) Resolver {
	if addr == "" {
		return net.DefaultResolver
	}
	return &net.Resolver{
		PreferGo: true,
		Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, network, addr)
		},
	}
}

const (
	// lookupTimeout bounds one lookup, including the lookups of SRV targets.
	lookupTimeout = 5 * time.Second
	// maxListed bounds the comets of one name or file.
	maxListed = 4096
)

// errNoRecords means that a name has no records for comets, or does not exist.
var errNoRecords = errors.New("no records")

// lookUp returns the comets for a name, in an order that does not depend on the order of the
// answer. It returns either all of them or an error.
func lookUp(ctx context.Context, dns Resolver, l lookup) ([]Comet, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var list []Comet
	var err error
	if l.srv {
		list, err = lookUpService(ctx, dns, l)
	} else {
		list, err = lookUpHost(ctx, dns, l, l.name, l.port)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("look up %v: %w", l, err)
	case len(list) == 0:
		return nil, fmt.Errorf("look up %v: %w", l, errNoRecords)
	case len(list) > maxListed:
		return nil, fmt.Errorf("look up %v: %d comets are more than %d", l, len(list), maxListed)
	}
	return list, nil
}

// lookUpHost returns a comet for each address of a host, or none if the host does not exist. Their
// certificates must be for the host.
func lookUpHost(ctx context.Context, dns Resolver, l lookup, host, port string) ([]Comet, error) {
	addrs, err := dns.LookupNetIP(ctx, l.network, host)
	if notFound := (*net.DNSError)(nil); errors.As(err, &notFound) && notFound.IsNotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for i := range addrs {
		addrs[i] = addrs[i].Unmap().WithZone("")
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	var list []Comet
	for _, a := range slices.Compact(addrs) {
		u, err := parseEntryURL(l.scheme + "://" + net.JoinHostPort(a.String(), port))
		if err != nil {
			return nil, err
		}
		u.host = strings.TrimSuffix(host, ".")
		list = append(list, Comet{Endpoint: u, Weight: 1})
	}
	return list, nil
}

// lookUpService returns a comet for each address of each target of the SRV records. Those with the
// lowest priority value are used first; each further value is a backup for those before it. A
// weight of 0, which means a very small share in RFC 2782, counts as 1.
func lookUpService(ctx context.Context, dns Resolver, l lookup) ([]Comet, error) {
	_, records, err := dns.LookupSRV(ctx, "", "", l.name)
	if notFound := (*net.DNSError)(nil); errors.As(err, &notFound) && notFound.IsNotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	slices.SortFunc(records, func(a, b *net.SRV) int {
		if a.Priority != b.Priority {
			return int(a.Priority) - int(b.Priority)
		}
		return int(b.Weight) - int(a.Weight) // if two records name the same comet, the first wins
	})
	var list []Comet
	known := make(map[string]bool)
	tier := uint32(0)
	for i, r := range records {
		if i > 0 && r.Priority != records[i-1].Priority {
			tier = min(tier+1, backupTier-1)
		}
		if r.Target == "." || r.Port == 0 {
			continue // RFC 2782: the service is not offered
		}
		found, err := lookUpHost(ctx, dns, l, r.Target, strconv.Itoa(int(r.Port)))
		if err != nil {
			return nil, err
		}
		for _, one := range found {
			if known[one.Addr] {
				continue
			}
			known[one.Addr] = true
			one.Weight, one.Tier = max(1, uint32(r.Weight)), tier
			list = append(list, one)
		}
		if len(list) > maxListed {
			break
		}
	}
	return list, nil
}

// answers is what a name has stood for so far.
type answers struct {
	list       []Comet
	history    history
	lastResult lookupResult // result of the last lookup; empty before the first
	lookedUp   bool         // the first lookup has finished or timed out
}

// lookupResult is the result of a lookup, and the metric label.
type lookupResult string

const (
	lookupOK     lookupResult = "ok"
	lookupEmpty  lookupResult = "empty"  // nothing there that names a comet
	lookupFailed lookupResult = "failed" // no answer
)

func resultOf(err error) lookupResult {
	switch {
	case err == nil:
		return lookupOK
	case errors.Is(err, errNoRecords):
		return lookupEmpty
	}
	return lookupFailed
}

// mergeAnswer uses the answer of a successful lookup and reports whether the list has changed. New comets are added at
// once, and missing ones stay for a while.
func (a *answers) mergeAnswer(got []Comet) (changed bool) {
	a.history.add(got)
	next := slices.Clone(got)
	for _, old := range a.list {
		if a.history.holds(old.Addr) {
			next = append(next, old)
		}
	}
	changed = !slices.Equal(next, a.list)
	a.list = next
	return changed
}
