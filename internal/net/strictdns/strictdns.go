// Package strictdns keeps a name from leading to a stranger, and a partly failed lookup from replacing its known addresses.
// Halley looks up every name that it connects to again and again through this package.
//
// A lookup is several queries, one for each address family and search domain. If some of them fail, or if the name is gone for a
// while, Go's resolver returns what the others have found. That may be a part of the addresses, or those of a stranger who has
// the same name in the next search domain.
//
// # Guarantees
//
//   - Once a [Resolver] has found a name in a search domain, it never looks in a later one. An earlier one can still take
//     over, because the name may have been missing there only at first.
//   - Once it has found the name without a failed query, each lookup with a failed query is an error. Until then it returns
//     partial answers, because at some sites one query always fails. Its caller needs the result of an earlier lookup to stand in.
//   - [Resolver.Resolve] and [Dial] do that by themselves: the last addresses stand in for a query that fails or is slow. They still follow a host that has moved.
//   - [Dial] dials no address of a name that has become unknown, as that of a stopped container does.
//
// A query has failed if it ends in a timeout, a network error or SERVFAIL. Go takes REFUSED for an answer. The C library's
// resolver, which the released programs do not use, hides such failures. The hosts file comes before all search domains.
//
// # Goroutines and locks
//
// The lookup of a name that may have a partial answer has a second goroutine, which is cancelled when the lookup returns.
// So have [Dial], and a dial of both kinds of address. The dials of a name share one lookup at a time, which may outlive them by twice [LookupTimeout].
// Resolver.mu guards the remembered names.
package strictdns

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// maxNames is how many names a Resolver remembers. It needs a limit because the targets of SRV records come and go.
const maxNames = 1 << 14

// Resolver looks up the same names again and again. Its zero value is ready for use, by any goroutine.
type Resolver struct {
	// Base makes the queries. Nil: the system's resolver.
	Base *net.Resolver

	// These are optional, and only for [Resolver.Resolve].
	KeepIfUnknown bool                                                // the last addresses also stand in while a name is unknown
	Life          context.Context                                     // ends the lookups
	AfterLookup   func(took time.Duration, err error)                 // gets the outcome of each lookup, until Life ends
	TestLookup    func(context.Context, string) ([]net.IPAddr, error) // replaces DNS in tests

	configFile string // for tests; empty: the system's

	mu sync.Mutex
	// Guarded by mu.
	names *simplelru.LRU[question, memory] // nil before the first lookup
}

// question is a name, and the kind of records that a lookup asks for.
type question struct{ kind, name string }

// memory is what a Resolver remembers of a question.
type memory struct {
	fullName    string       // the name with the earliest search domain in which it was found
	wasComplete bool         // fullName has had an answer without a failed query
	addresses   []netip.Addr // the last ones, for Resolve; never changed in place
	running     *lookup      // nil between the lookups of Resolve
}

// askFunc makes one lookup of a name with the given resolver.
type askFunc[T any] func(ctx context.Context, dns *net.Resolver, name string) (T, error)

// LookupNetIP is like the method of [net.Resolver].
func (r *Resolver) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	return search(ctx, r, question{network, host}, func(ctx context.Context, dns *net.Resolver, name string) ([]netip.Addr, error) {
		return dns.LookupNetIP(ctx, network, name)
	})
}

// LookupIPAddr is like the method of [net.Resolver].
func (r *Resolver) LookupIPAddr(ctx context.Context, host string) ([]net.IPAddr, error) {
	return search(ctx, r, question{"ip", host}, func(ctx context.Context, dns *net.Resolver, name string) ([]net.IPAddr, error) {
		return dns.LookupIPAddr(ctx, name)
	})
}

// LookupSRV is like the method of [net.Resolver].
func (r *Resolver) LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error) {
	type answer struct {
		cname   string
		records []*net.SRV
	}
	q := question{"srv " + service + " " + proto, name}
	found, err := search(ctx, r, q, func(ctx context.Context, dns *net.Resolver, name string) (a answer, err error) {
		a.cname, a.records, err = dns.LookupSRV(ctx, service, proto, name)
		return a, err
	})
	return found.cname, found.records, err
}

// HasFailedQuery reports whether the error of a lookup means that a query has failed, and not that the name is unknown.
func HasFailedQuery(err error) bool {
	dnsErr, ok := errors.AsType[*net.DNSError](err)
	return ok && dnsErr.Temporary()
}

func (r *Resolver) base() *net.Resolver { return cmp.Or(r.Base, net.DefaultResolver) }

// lookUp applies the rule for failed queries to the lookup of a full name, and remembers that name if it is found.
func lookUp[T any](ctx context.Context, r *Resolver, q question, name string, ask askFunc[T]) (T, error) {
	base := r.base()
	strict := &net.Resolver{PreferGo: base.PreferGo, Dial: base.Dial, StrictErrors: true}
	if known := r.recall(q); known.wasComplete && known.fullName == name {
		return ask(ctx, strict, name)
	}

	// Both lookups run at once, because a query that is never answered may leave no time for a second one.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var partial T
	partialErr := make(chan error, 1)
	go func() {
		var err error
		partial, err = ask(ctx, base, name)
		partialErr <- err
	}()
	found, err := ask(ctx, strict, name)
	isComplete := !HasFailedQuery(err)
	if !isComplete {
		err = <-partialErr
		found = partial
	}
	if err == nil {
		r.remember(q, func(m *memory) { m.fullName, m.wasComplete = name, isComplete })
	}
	return found, err
}

// recall returns what is known of q, and keeps that from being forgotten while q is in use.
func (r *Resolver) recall(q question) (known memory) {
	r.remember(q, func(m *memory) { known = *m })
	return known
}

// remember calls change under the lock.
func (r *Resolver) remember(q question, change func(*memory)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.names == nil {
		r.names, _ = simplelru.NewLRU[question, memory](maxNames, nil) // fails only for a size below 1
	}
	m, _ := r.names.Get(q)
	change(&m)
	r.names.Add(q, m)
}
