package upstream

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/net/strictdns"
)

// Each dial by name asks DNS, so that a name that moves is followed at once. But a comet does not depend on DNS once its
// address is known: if the lookup fails or is slow, the dial goes to the last known addresses. A slow lookup continues
// in the background, and its result serves the dials that come later.
const (
	// lookupPatience is how long dials wait for a lookup if they could do without it.
	lookupPatience = 100 * time.Millisecond
)

// lookup is one DNS lookup, which all dials of a name share while it runs.
type lookup struct {
	began  time.Time
	cancel context.CancelFunc
	done   chan struct{}

	// These are set before done is closed.
	found []netip.AddrPort
	err   error
}

// resolve returns at least one address to dial, or an error. If it knows an address, it waits no longer than patience.
func (c *Connector) resolve(ctx context.Context, a *address, patience time.Duration) ([]netip.AddrPort, error) {
	l, mayBePrompt := c.joinLookup(a)
	if !mayBePrompt {
		patience = 0
	}
	impatient := time.NewTimer(time.Until(l.began.Add(patience)))
	defer impatient.Stop()
	for {
		select {
		case <-l.done:
			if l.err == nil {
				return l.found, nil
			}
			if known := a.lastKnown(); len(known) > 0 {
				return known, nil
			}
			return nil, l.err
		case <-impatient.C:
			if known := a.lastKnown(); len(known) > 0 {
				return known, nil
			}
		case <-ctx.Done():
			err := ctx.Err()
			return nil, &net.DNSError{Name: a.name, Err: err.Error(), UnwrapErr: err, IsTimeout: errors.Is(err, context.DeadlineExceeded)}
		}
	}
}

// joinLookup returns the running lookup of a name, or starts one. mayBePrompt is false if the previous one was slow.
func (c *Connector) joinLookup(a *address) (l *lookup, mayBePrompt bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.running == nil {
		ctx, cancel := context.WithCancel(context.Background())
		a.running = &lookup{began: time.Now(), cancel: cancel, done: make(chan struct{})}
		go c.runLookup(ctx, a, a.running)
	}
	return a.running, !a.wasSlow
}

func (c *Connector) runLookup(ctx context.Context, a *address, l *lookup) {
	defer l.cancel()
	l.found, l.err = c.lookUp(ctx, a, a.dns.LookupIPAddr) // Unlike LookupNetIP, it keeps the zones of IPv6 addresses.
	if strictdns.HasFailedQuery(l.err) && a.hasRefused() {
		// A server that restarts would otherwise be out of reach for as long as one query fails. A partial answer cannot
		// vouch for a new address, but it shows that the name still has an old one.
		partial, _ := c.lookUp(ctx, a, cmp.Or(a.dns.Base, net.DefaultResolver).LookupIPAddr)
		a.restoreRefused(partial)
	}
	a.finishLookup(l)
	close(l.done)
	isRemoved := errors.Is(ctx.Err(), context.Canceled)
	if l.err == nil || isRemoved || c.Log == nil {
		return
	}
	text := "DNS lookup failed; no address of the server is known"
	fields := []zap.Field{zap.String("name", a.name), zap.Error(l.err)}
	if known := a.lastKnown(); len(known) > 0 {
		text = "DNS lookup failed; using the server's last known address"
		fields = append(fields, zap.Stringer("address", known[0]))
	}
	a.failureLog.Log(c.Log, zap.WarnLevel, text, fields...)
}

func (a *address) finishLookup(l *lookup) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.running = nil
	a.wasSlow = time.Since(l.began) > lookupPatience
	if l.err == nil {
		a.refused = nil
		a.setKnownLocked(l.found)
	}
}

func (a *address) cancelLookup() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.running != nil {
		a.running.cancel()
	}
}

// lookUp returns the addresses of a name in the resolver's order of preference.
func (c *Connector) lookUp(ctx context.Context, a *address, ask func(context.Context, string) ([]net.IPAddr, error)) ([]netip.AddrPort, error) {
	if c.lookupIPAddr != nil {
		ask = c.lookupIPAddr
	}
	ctx, cancel := context.WithTimeout(ctx, strictdns.LookupTimeout)
	defer cancel()
	ips, err := ask(ctx, a.name)
	if err != nil {
		return nil, err
	}
	all := strictdns.WithPort(ips, a.port)
	if len(all) == 0 {
		return nil, &net.DNSError{Name: a.name, Err: "no such host", IsNotFound: true}
	}
	return all, nil
}

// splitHostName returns an empty name if hostPort is malformed. The dialer then reports what is wrong with it.
func splitHostName(hostPort string) (name string, port uint16) {
	name, portText, err := net.SplitHostPort(hostPort)
	if err != nil {
		return "", 0
	}
	number, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return "", 0
	}
	return name, uint16(number)
}
