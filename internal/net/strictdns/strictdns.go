// Package strictdns keeps a partly failed DNS lookup from replacing the known addresses of a name.
//
// A lookup is several queries, one for each address family and search domain. If only some of them fail, Go's resolver
// returns what the others have found. That may be a part of the addresses, or those of a stranger who has the same name in
// the next search domain.
//
// # Guarantees
//
// Once a [Resolver] has found a name without a failed query, each lookup of that name with a failed query is an error.
// Until then it returns partial answers, because at some sites one query always fails. Use it only where the result
// of an earlier lookup can stand in for a failed one.
//
// A query has failed if it ends in a timeout, a network error or SERVFAIL. Go takes REFUSED for an answer.
// The C library's resolver, which the released
// programs do not use, hides such failures.
//
// # Goroutines and locks
//
// The lookup of a name that may have a partial answer has a second goroutine, which is cancelled when the lookup returns.
// Resolver.mu guards the remembered names. Nothing is called while it is held.
package strictdns

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
)

// maxNames is how many names a Resolver remembers at least. It needs a limit because the targets of SRV records come and go.
const maxNames = 8192

// Resolver looks up the same names again and again. Its zero value is ready for use, by any goroutine.
type Resolver struct {
	// Base makes the queries. Nil: the system's resolver.
	Base *net.Resolver

	mu sync.Mutex
	// Guarded by mu. These hold what has had a complete answer. When recent is full, it replaces older.
	recent, older map[question]bool
}

// question is a name, and the kind of records that a lookup asks for.
type question struct{ kind, name string }

// LookupNetIP is like the method of [net.Resolver].
func (r *Resolver) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	return lookUp(ctx, r, question{network, host}, func(ctx context.Context, dns *net.Resolver) ([]netip.Addr, error) {
		return dns.LookupNetIP(ctx, network, host)
	})
}

// LookupIPAddr is like the method of [net.Resolver].
func (r *Resolver) LookupIPAddr(ctx context.Context, host string) ([]net.IPAddr, error) {
	return lookUp(ctx, r, question{"ip", host}, func(ctx context.Context, dns *net.Resolver) ([]net.IPAddr, error) {
		return dns.LookupIPAddr(ctx, host)
	})
}

// LookupSRV is like the method of [net.Resolver].
func (r *Resolver) LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error) {
	type answer struct {
		cname   string
		records []*net.SRV
	}
	q := question{"srv " + service + " " + proto, name}
	found, err := lookUp(ctx, r, q, func(ctx context.Context, dns *net.Resolver) (a answer, err error) {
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

// lookUp applies the package's rule to the lookup that ask makes.
func lookUp[T any](ctx context.Context, r *Resolver, q question, ask func(context.Context, *net.Resolver) (T, error)) (T, error) {
	base := cmp.Or(r.Base, net.DefaultResolver)
	strict := &net.Resolver{PreferGo: base.PreferGo, Dial: base.Dial, StrictErrors: true}
	if r.wasComplete(q) {
		return ask(ctx, strict)
	}

	// Both lookups run at once, because a query that is never answered may leave no time for a second one.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var partial T
	partialErr := make(chan error, 1)
	go func() {
		var err error
		partial, err = ask(ctx, base)
		partialErr <- err
	}()
	complete, err := ask(ctx, strict)
	if HasFailedQuery(err) {
		err = <-partialErr
		return partial, err
	}
	if err == nil {
		r.noteComplete(q)
	}
	return complete, err
}

// wasComplete reports whether q has had a complete answer, and keeps that from being forgotten while q is in use.
func (r *Resolver) wasComplete(q question) bool {
	r.mu.Lock()
	isRecent, isOlder := r.recent[q], r.older[q]
	r.mu.Unlock()
	if isOlder && !isRecent {
		r.noteComplete(q)
	}
	return isRecent || isOlder
}

func (r *Resolver) noteComplete(q question) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.recent == nil || len(r.recent) >= maxNames {
		r.older, r.recent = r.recent, make(map[question]bool)
	}
	r.recent[q] = true
}
