package discovery

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/files"
	"github.com/halleycomet/halley/internal/net/strictdns"
	"github.com/halleycomet/halley/internal/sleep"
)

// fileCheckPeriod is the pause between two checks of the file.
const fileCheckPeriod = time.Second

// Config is the configuration of a [Finder].
type Config struct {
	// File lists comets in addition to Entries. Empty: there is no file.
	File string

	// Entries returns the current entries of the settings. Call [Finder.Refresh] when they have
	// changed.
	Entries func() []Entry

	// Resolver looks up the names in all lists.
	Resolver Resolver

	// Pause returns the time until the next lookup of a name.
	Pause func() time.Duration

	// Changed is called, without locks held, when the list may have changed. It must not block.
	Changed func()

	// Log receives results of lookups, and warnings about the file.
	Log *zap.Logger
}

// Finder finds all comets that are listed in the settings, in a file, or in DNS under the names in
// both. Its goroutines belong to Run: one for the file, one for each name.
type Finder struct {
	// Fixed after construction.
	cfg     Config
	file    *files.Watcher // nil without one
	lookups *prometheus.CounterVec
	wake    chan struct{} // buffer 1: the names may have changed

	mu sync.Mutex
	// Guarded by mu.
	fromFile []Entry
	names    map[lookup]*watchedName
}

// watchedName is a name that is looked up repeatedly.
type watchedName struct {
	answers
	stop context.CancelFunc
}

// New reads the file once, and fails if it cannot be used. It starts nothing.
func New(cfg Config) (*Finder, error) {
	f := &Finder{cfg: cfg, lookups: newLookupCounter(), wake: make(chan struct{}, 1), names: make(map[lookup]*watchedName)}
	if cfg.File != "" {
		f.file = files.NewWatcher(f.loadFile, cfg.File)
		if err := f.file.Load(); err != nil {
			return nil, err
		}
	}
	f.Refresh()
	return f, nil
}

// List returns all comets, and whether every name has been looked up at least once. If several
// entries stand for a comet, the first counts. Entries of the settings come before those of the
// file.
func (f *Finder) List() (all []Comet, complete bool) {
	listed := f.cfg.Entries()
	f.mu.Lock()
	defer f.mu.Unlock()
	complete = true
	known := make(map[string]bool)
	for _, entries := range [][]Entry{listed, f.fromFile} {
		for _, e := range entries {
			some := []Comet{e.comet}
			if e.lookup != (lookup{}) {
				some = nil
				if at := f.names[e.lookup]; at != nil && at.lookedUp {
					some = at.list
				} else {
					complete = false
				}
			}
			for _, l := range some {
				if known[l.Addr] {
					continue
				}
				known[l.Addr] = true
				if e.lookup != (lookup{}) {
					l.DNSName = e.lookup.String()
					l.Tier += e.comet.Tier
					if !e.lookup.srv {
						l.Weight = e.comet.Weight
					}
				}
				all = append(all, l)
			}
		}
	}
	return all, complete
}

// Refresh looks at the entries again, to start lookups of new names and stop those of removed ones.
func (f *Finder) Refresh() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// loadFile uses new contents of the file.
func (f *Finder) loadFile(contents [][]byte) error {
	list, warnings, err := parseList(contents[0])
	if err != nil {
		return errors.Join(append(warnings, err)...)
	}
	for _, w := range warnings {
		f.cfg.Log.Warn("server list loaded with warnings", zap.String("file", f.cfg.File), zap.Error(w))
	}
	f.mu.Lock()
	f.fromFile = list
	f.mu.Unlock()
	f.Refresh()
	f.cfg.Changed()
	return nil
}

// Run follows the file and the names until ctx ends.
func (f *Finder) Run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	if f.file != nil {
		all.Go(func() { f.file.Run(ctx, fileCheckPeriod, f.cfg.Log) })
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		}
		listed := f.cfg.Entries()
		f.mu.Lock()
		wanted := f.wantedLookups(listed)
		for l, at := range f.names {
			if !wanted[l] {
				at.stop()
				delete(f.names, l)
				f.lookups.DeletePartialMatch(prometheus.Labels{"name": l.String()})
			}
		}
		for l := range wanted {
			if f.names[l] != nil {
				continue
			}
			each, stop := context.WithCancel(ctx)
			at := &watchedName{stop: stop}
			f.names[l] = at
			all.Go(func() { f.pollName(each, l, at) })
		}
		f.mu.Unlock()
	}
}

// wantedLookups returns the names in the file and in the listed entries. The caller holds mu.
func (f *Finder) wantedLookups(listed []Entry) map[lookup]bool {
	wanted := make(map[lookup]bool)
	for _, entries := range [][]Entry{listed, f.fromFile} {
		for _, e := range entries {
			if e.lookup != (lookup{}) {
				wanted[e.lookup] = true
			}
		}
	}
	return wanted
}

// pollName looks up a name repeatedly until ctx ends.
func (f *Finder) pollName(ctx context.Context, l lookup, at *watchedName) {
	dns := f.cfg.Resolver
	if base, ok := dns.(*net.Resolver); ok {
		dns = &strictdns.Resolver{Base: base} // It lives as long as the known comets, which stand in for a failed lookup.
	}
	for {
		got, err := lookUp(ctx, dns, l)
		if ctx.Err() != nil {
			return
		}
		f.applyLookup(l, at, got, err)
		if !sleep.For(ctx, f.cfg.Pause()) {
			return
		}
	}
}

// applyLookup uses the result of a lookup. After a failure or an empty answer, the known comets stay:
// a broken name server must not drive all clients away.
func (f *Finder) applyLookup(l lookup, at *watchedName, got []Comet, err error) {
	result := resultOf(err)
	f.mu.Lock()
	if f.names[l] != at {
		f.mu.Unlock()
		return // the name has been removed
	}
	f.lookups.WithLabelValues(l.String(), string(result)).Inc()
	changed := !at.lookedUp
	at.lookedUp = true
	if result == lookupOK && at.mergeAnswer(got) {
		changed = true
	}
	known := len(at.list)
	was := at.lastResult
	at.lastResult = result
	f.mu.Unlock()
	switch {
	case result == lookupOK && (changed || (was != lookupOK && was != "")):
		f.cfg.Log.Info("comets looked up", zap.Stringer("name", l), zap.Int("comets", known))
	case result != lookupOK && was != result:
		f.cfg.Log.Warn("DNS lookup failed; keeping the known servers", zap.Stringer("name", l),
			zap.Int("comets", known), zap.String("reason", string(result)), zap.Error(err))
	}
	if changed {
		f.cfg.Changed()
	}
}

// newLookupCounter returns the counter of lookups by name and result.
func newLookupCounter() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "halley_balancer_lookups_total", Help: "DNS lookups of servers, by result.",
	}, []string{"name", "result"})
}

var reloadsDesc = prometheus.NewDesc("halley_balancer_list_reloads_total",
	"Reloads of comets-file after a change, by result.", []string{"result"}, nil)

// Describe implements prometheus.Collector.
func (f *Finder) Describe(ch chan<- *prometheus.Desc) {
	f.lookups.Describe(ch)
	ch <- reloadsDesc
}

// Collect implements prometheus.Collector.
func (f *Finder) Collect(ch chan<- prometheus.Metric) {
	f.lookups.Collect(ch)
	if f.file == nil {
		return
	}
	ok, failed := f.file.Counts()
	ch <- prometheus.MustNewConstMetric(reloadsDesc, prometheus.CounterValue, float64(ok), "ok")
	ch <- prometheus.MustNewConstMetric(reloadsDesc, prometheus.CounterValue, float64(failed), "failed")
}
