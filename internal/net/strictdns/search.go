package strictdns

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"

	"github.com/miekg/dns"
)

// Go's resolver does not say in which search domain it has found a name. So this file goes through the domains itself.

// systemConfigFile has the search domains, and the option ndots that orders them.
const systemConfigFile = "/etc/resolv.conf"

// hostsOnly finds IP addresses, and the names in the hosts file, without a query.
var hostsOnly = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }}

// fullNames returns the names to try for a name, in order.
func (r *Resolver) fullNames(ctx context.Context, name string) []string {
	config, err := dns.ClientConfigFromFile(cmp.Or(r.configFile, systemConfigFile))
	if err != nil || dns.IsFqdn(name) {
		return []string{name}
	}
	config.Search = slices.DeleteFunc(config.Search, func(domain string) bool { return domain == "." })
	if len(config.Search) == 0 {
		return []string{name}
	}
	if _, err := hostsOnly.LookupHost(ctx, name); err == nil {
		return []string{name}
	}
	return config.NameList(name)
}

// search looks q up in each search domain, up to the one in which it was found before.
func search[T any](ctx context.Context, r *Resolver, q question, ask askFunc[T]) (found T, err error) {
	names, known := r.fullNames(ctx, q.name), r.recall(q).fullName
	var failure error
	for _, name := range names {
		if name == known || len(names) == 1 {
			return lookUp(ctx, r, q, name, ask)
		}
		// Most domains lack the name, and one plain lookup shows that.
		if found, err = ask(ctx, r.base(), name); err == nil {
			return lookUp(ctx, r, q, name, ask)
		}
		if HasFailedQuery(err) || ctx.Err() != nil {
			failure = cmp.Or(failure, err)
		}
	}
	return found, withName(cmp.Or(failure, err), q.name)
}

// withName has an error show the name as it was configured, because it is about all search domains.
func withName(err error, name string) error {
	if dnsErr, ok := errors.AsType[*net.DNSError](err); ok {
		renamed := *dnsErr
		renamed.Name = name
		return &renamed
	}
	return err
}
