package cluster

import (
	"context"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap/zapcore"
	"golang.org/x/sync/errgroup"

	"github.com/halleycomet/halley/internal/net/strictdns"
	"github.com/halleycomet/halley/internal/sleep"
)

const (
	// maxTargets limits how many join list addresses, and how many lost members, are dialled in one
	// round. They are chosen at random, so each gets a turn.
	maxTargets = 16
	// firstRetry is the pause of a node that knows nobody, doubled up to
	// Config.RejoinInterval.
	firstRetry = 100 * time.Millisecond
)

// Alone reports whether this node has a [Config.Join] list and knows no other live node. The first node of a cluster
// begins like this. If it lasts, the list, the keys or the network are wrong, or all other nodes are gone.
func (c *Cluster) Alone() bool { return len(c.cfg.Join) > 0 && len(c.View().liveAddrs()) <= 1 }

// rejoiner keeps dialling the join list and the lost members. It belongs to one goroutine.
type rejoiner struct {
	// Fixed after construction.
	cfg        *Config
	bound      netip.AddrPort // where this node is bound
	advertised string         // where others reach it
	view       func() *View
	lookup     func(ctx context.Context, host string) ([]netip.Addr, error)
	dial       func(addr string) error
	synced     func() // called after each round that found somebody, or found nobody to look for
	logs       *gossipLog

	// Owned by the goroutine of run.
	reached    []string             // dialled with success in the round before
	nonMembers map[string]time.Time // addresses that answered but that no member advertises: skip until this time
	lastLost   []string             // the lost members of the round before
	logged     map[string]bool      // missing addresses that have already been logged
	onlySelf   bool                 // in the round before, the join list led to no other node, and none was known
}

// run dials until ctx ends.
func (r *rejoiner) run(ctx context.Context) {
	r.nonMembers = make(map[string]time.Time)
	for pause := firstRetry; ; {
		if r.dialMissing(ctx) {
			pause = r.cfg.RejoinInterval
		}
		if !sleep.For(ctx, pause/2+rand.N(pause)) {
			return
		}
		pause = min(2*pause, r.cfg.RejoinInterval)
	}
}

// dialMissing dials each missing node once. It reports whether this node now knows another, or has none to
// look for.
func (r *rejoiner) dialMissing(ctx context.Context) bool {
	seeds, resolved := r.resolveJoinList(ctx)
	view := r.view()
	live, lost := view.liveAddrs(), view.failedNodeAddrs()
	live[r.advertised] = true
	r.noteNonMembers(live, lost)
	chosen := chooseTargets(r.withoutNonMembers(seeds), lost, live)
	maps.DeleteFunc(r.logged, func(addr string, _ bool) bool {
		return live[addr] || (!slices.Contains(seeds, addr) && !slices.Contains(lost, addr))
	})
	onlySelf := len(r.cfg.Join) > 0 && resolved && len(seeds) == 0 && len(live) == 1
	if onlySelf && !r.onlySelf { // no dial will fail and say so
		r.logs.logLimited(lineJoin, zapcore.WarnLevel, "alone: the join list leads only to this node; waiting for others")
	}
	r.onlySelf = onlySelf
	r.reached = r.dialAll(ctx, chosen, len(live) == 1)
	if len(r.reached) > 0 || (resolved && len(chosen) == 0) {
		r.synced()
		return true
	}
	return len(live) > 1
}

// noteNonMembers records the addresses reached in the last round that no member advertises. It clears
// the records when the set of lost members changes: a lost member may be a seed that is dialled at one
// address and advertises another.
func (r *rejoiner) noteNonMembers(live map[string]bool, lost []string) {
	for _, addr := range r.reached {
		if !live[addr] {
			r.nonMembers[addr] = time.Now().Add(r.cfg.SyncInterval)
		}
	}
	if !slices.Equal(lost, r.lastLost) {
		clear(r.nonMembers)
		r.lastLost = lost
	}
}

// withoutNonMembers leaves out the addresses that were reached lately although no member
// advertises them: those of nodes behind address translation. Each dial costs them
// a full exchange of state.
func (r *rejoiner) withoutNonMembers(seeds []string) []string {
	now := time.Now()
	return slices.DeleteFunc(seeds, func(addr string) bool { return now.Before(r.nonMembers[addr]) })
}

// chooseTargets chooses the addresses to dial: first seeds, then lost members, skipping live ones.
func chooseTargets(seeds, lost []string, live map[string]bool) []string {
	var chosen []string
	for _, from := range [][]string{seeds, lost} {
		var missing []string
		for _, addr := range from {
			if !live[addr] && !slices.Contains(missing, addr) && !slices.Contains(chosen, addr) {
				missing = append(missing, addr)
			}
		}
		rand.Shuffle(len(missing), func(i, j int) { missing[i], missing[j] = missing[j], missing[i] })
		chosen = append(chosen, missing[:min(len(missing), maxTargets)]...)
	}
	return chosen
}

// dialAll dials the addresses concurrently and returns those that answered. If this node is alone,
// every failure is logged.
func (r *rejoiner) dialAll(ctx context.Context, addrs []string, alone bool) []string {
	var (
		wg     sync.WaitGroup
		slots  = make(chan struct{}, maxTargets)
		errs   = make([]error, len(addrs))
		joined []string
	)
	for i, addr := range addrs {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			errs[i] = ctx.Err()
			if errs[i] == nil {
				errs[i] = r.dial(addr)
			}
		})
	}
	wg.Wait()
	for i, addr := range addrs {
		switch {
		case errs[i] == nil:
			joined = append(joined, addr)
		case ctx.Err() == nil:
			r.logs.counters.joinFailures.Add(1)
			r.logUnreachable(addr, errs[i], alone)
		}
	}
	return joined
}

// logUnreachable logs that addr could not be reached. Unless this node is alone, repeats are logged at
// debug level until addr has come back.
func (r *rejoiner) logUnreachable(addr string, err error, alone bool) {
	if alone {
		r.logs.logLimited(lineJoin, zapcore.WarnLevel, "could not join yet, trying again: "+err.Error())
		return
	}
	level := zapcore.InfoLevel
	if r.logged[addr] {
		level = zapcore.DebugLevel
	}
	if r.logged == nil {
		r.logged = make(map[string]bool)
	}
	r.logged[addr] = true
	r.logs.logLimited(lineJoin, level, "a missing node does not answer; still trying: "+err.Error())
}

// resolveJoinList turns the join list into addresses other than this node's own, and
// reports whether every name was resolved.
func (r *rejoiner) resolveJoinList(ctx context.Context) (addrs []string, ok bool) {
	ok = true
	mine := r.ownAddrMatcher()
	for _, entry := range r.cfg.Join {
		host, port, err := splitAddr(entry, 1)
		if err != nil {
			continue // Validate has refused it
		}
		ips, err := r.resolveHost(ctx, host)
		if err != nil {
			if ctx.Err() == nil {
				r.logs.counters.joinFailures.Add(1)
				r.logs.logLimited(lineJoin, zapcore.WarnLevel, "could not join yet, trying again: "+err.Error())
			}
			ok = false
		}
		for _, ip := range ips {
			at := netip.AddrPortFrom(ip.Unmap(), uint16(port))
			if at.String() != r.advertised && !mine(at) {
				addrs = append(addrs, at.String())
			}
		}
	}
	return addrs, ok
}

// joinLookup returns the lookup for the names of one join list, for use by one goroutine. If a query fails, it returns the
// name's last known addresses with the error. A partial answer could lead this node into another site's cluster.
func joinLookup(base *net.Resolver) func(ctx context.Context, host string) ([]netip.Addr, error) {
	dns := &strictdns.Resolver{Base: base}
	known := make(map[string][]netip.Addr)
	return func(ctx context.Context, host string) ([]netip.Addr, error) {
		ips, err := dns.LookupNetIP(ctx, "ip", host)
		if !strictdns.HasFailedQuery(err) {
			known[host] = ips
		}
		return known[host], err
	}
}

// resolveHost may return addresses together with an error; see joinLookup.
func (r *rejoiner) resolveHost(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.cfg.StreamTimeout)
	defer cancel()
	return r.lookup(ctx, host)
}

// ownAddrMatcher returns a test for addresses at which this node itself listens.
func (r *rejoiner) ownAddrMatcher() func(netip.AddrPort) bool {
	if !r.bound.Addr().IsUnspecified() {
		return func(at netip.AddrPort) bool { return at == r.bound }
	}
	// An error leaves the list empty, and this node dials itself in vain.
	local, _ := net.InterfaceAddrs()
	return func(at netip.AddrPort) bool {
		return at.Port() == r.bound.Port() && slices.ContainsFunc(local, func(a net.Addr) bool {
			prefix, err := netip.ParsePrefix(a.String())
			return err == nil && prefix.Addr().Unmap() == at.Addr()
		})
	}
}

const (
	// redialTime is a little longer than a comet waits for a lost one before it ends the sessions that it is to pass on.
	redialTime = 4 * time.Second
	// redialPause is the mean pause before each dial.
	redialPause = 200 * time.Millisecond
)

// redialler dials a member often just after it has failed, because most failures are short pauses. It is independent of the rejoiner,
// whose rounds wait for name lookups and for machines that are long gone.
type redialler struct {
	view     func() *View
	dial     func(addr string) error
	counters *counters
}

// run redials up to maxTargets members at a time, until ctx has ended and views is closed. The rejoiner finds any others.
func (r *redialler) run(ctx context.Context, views <-chan *View) {
	var redials errgroup.Group
	redials.SetLimit(maxTargets)
	var wasLive map[string]bool
	for view := range views {
		for _, addr := range view.failedNodeAddrs() {
			if wasLive[addr] && isLost(view, addr) {
				redials.TryGo(func() error {
					r.redial(ctx, addr)
					return nil
				})
			}
		}
		wasLive = view.liveAddrs()
	}
	_ = redials.Wait() // None returns an error.
}

func (r *redialler) redial(ctx context.Context, addr string) {
	period, cancel := context.WithTimeout(ctx, redialTime)
	defer cancel()
	for sleep.For(period, redialPause/2+rand.N(redialPause)) && isLost(r.view(), addr) {
		if r.dial(addr) != nil && ctx.Err() == nil {
			r.counters.joinFailures.Add(1)
		}
	}
}

// isLost reports whether a member has failed at this address, and no other has taken its place there.
func isLost(view *View, addr string) bool {
	return slices.Contains(view.failedNodeAddrs(), addr) && !view.liveAddrs()[addr]
}
