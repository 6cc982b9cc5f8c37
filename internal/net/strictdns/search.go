package strictdns

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// Go's resolver does not say in which search domain it has found a name. So this file goes through the domains itself.

// systemConfigFile has the search domains, and the option ndots that orders them.
const systemConfigFile = "/etc/resolv.conf"

// hostsOnly finds IP addresses, and the names in the hosts file, without a query.
var hostsOnly = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }}

// fullNames returns the names to try for a name, in order. known is the full name under which it was found before, if any.
func (r *Resolver) fullNames(ctx context.Context, name, known string) []string {
	if dns.IsFqdn(name) {
		return []string{name}
	}
	if _, err := hostsOnly.LookupHost(ctx, name); err == nil {
		return []string{name}
	}
	names := []string{name}
	if config, err := dns.ClientConfigFromFile(cmp.Or(r.configFile, systemConfigFile)); err == nil {
		host, _ := os.Hostname() // Without a list, resolvers search the domain of this machine's name.
		if _, domain, hasDomain := strings.Cut(host, "."); hasDomain && len(config.Search) == 0 {
			config.Search = []string{domain}
		}
		config.Search = slices.DeleteFunc(config.Search, func(domain string) bool { return domain == "." || domain == "" })
		if len(config.Search) > 0 {
			names = config.NameList(name)
		}
	}
	if !dns.IsFqdn(known) {
		return names
	}
	// The file may be unreadable or incomplete for a moment, and then lacks the known domain.
	return append(names[:max(0, slices.Index(names, known))], known)
}

// search looks q up in each search domain, up to the one in which it was found before.
func search[T any](ctx context.Context, r *Resolver, q question, ask askFunc[T]) (found T, err error) {
	known := r.recall(q).fullName
	var failure error
	for _, name := range r.fullNames(ctx, q.name, known) {
		if name == known {
			return lookUp(ctx, r, q, name, ask)
		}
		if known == "" {
			found, err = lookUp(ctx, r, q, name, ask)
		} else if found, err = ask(ctx, r.base(), name); err == nil { // An earlier domain nearly always lacks the name, which one lookup shows.
			r.remember(q, func(m *memory) { m.fullName, m.wasComplete = name, false })
		}
		if err == nil {
			return found, nil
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
