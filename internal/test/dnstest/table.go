package dnstest

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// Table answers as a resolver does, without a network.
type Table struct {
	mu    sync.Mutex
	hosts map[string][]string
	srv   map[string][]*net.SRV
	err   error
	asked map[string]int
}

// NewTable returns a Table with the given host addresses and SRV records, both keyed by name.
func NewTable(hosts map[string][]string, srv map[string][]*net.SRV) *Table {
	if hosts == nil {
		hosts = make(map[string][]string)
	}
	return &Table{hosts: hosts, srv: srv, asked: make(map[string]int)}
}

// LookupNetIP is like the net.Resolver method, but ignores the network.
func (t *Table) LookupNetIP(_ context.Context, _, host string) (addrs []netip.Addr, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.asked[host]++
	if t.err != nil {
		return nil, t.err
	}
	for _, a := range t.hosts[host] {
		addrs = append(addrs, netip.MustParseAddr(a))
	}
	if addrs == nil {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return addrs, nil
}

// LookupSRV is like the net.Resolver method, but takes only full names.
func (t *Table) LookupSRV(_ context.Context, _, _, name string) (string, []*net.SRV, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil {
		return "", nil, t.err
	}
	return "", slices.Clone(t.srv[name]), nil
}

// Set sets a host's addresses. A host without addresses does not exist.
func (t *Table) Set(host string, addrs ...string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hosts[host] = addrs
}

// SetService gives a service its records.
func (t *Table) SetService(name string, records ...*net.SRV) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.srv[name] = records
}

// FailWith makes every lookup fail with err. A nil err restores normal answers.
func (t *Table) FailWith(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.err = err
}

// LookupCount is how often a host was asked for.
func (t *Table) LookupCount(host string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.asked[host]
}
