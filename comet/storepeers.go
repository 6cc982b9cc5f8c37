package comet

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

// What the linked comets read from the store. Each says so in its handshake, and again when that changes (see
// bayeux.ExtStore). A kept message is forwarded to exactly those that do not read it there.

// storeReport is what a comet says of its store. It is zero for a comet without durable channels.
type storeReport struct {
	Channels []string `json:"channels"`
	Log      string   `json:"log,omitempty"` // empty until the store has answered once
	Up       bool     `json:"up"`
	// Notes: it notes in the store which limits it wants, and what it does not keep. Releases up to 0.3.0 do not.
	Notes bool `json:"notes,omitempty"`
	// Watches: it has met a comet that does not note what it does not keep, and does so in its place.
	Watches bool `json:"watches,omitempty"`
}

// maxStoreReport limits a report, in bytes. A longer one counts as none.
const maxStoreReport = 256 << 10

func parseStoreReport(raw bayeux.RawJSON) (r storeReport) {
	if len(raw) > maxStoreReport || json.Unmarshal([]byte(raw), &r) != nil {
		return storeReport{}
	}
	r.Channels = slices.DeleteFunc(r.Channels, func(name string) bool { return !bayeux.ValidChannel(name) })
	return r
}

// shares reports whether the comet reads this log. One that has not reached its store yet is taken to: it will read from
// the time of its start, so it would get twice what is forwarded meanwhile.
func (r *storeReport) shares(log string) bool {
	return len(r.Channels) > 0 && (r.Log == log || r.Log == "" || log == "")
}

func (r *storeReport) covers(name string) bool {
	return slices.ContainsFunc(r.Channels, func(pattern string) bool { return bayeux.Covers(pattern, name) })
}

func (r *storeReport) coversAll(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !r.covers(name) })
}

// Mismatch is why a linked comet breaks the promise of durable channels, and a metric label. Messages still reach the live
// subscribers of both comets, but a client that moves or reconnects may miss some, and is then told of a gap.
type Mismatch string

const (
	// MismatchNoStore: it has no durable channels, or is CometD's or an earlier release's.
	MismatchNoStore Mismatch = "no_store"
	// MismatchStore: it has another store.
	MismatchStore Mismatch = "other_store"
	// MismatchChannels: it has other durable channels.
	MismatchChannels Mismatch = "other_channels"
)

var mismatchTexts = map[Mismatch]string{
	MismatchNoStore: "a linked comet does not read the store, so what is published there is not kept; " +
		"start it with the same durable-channels and store, or publish on durable channels only at comets that have them",
	MismatchStore:    "a linked comet has another store, so each keeps only what is published at its own comets; give all comets the same store",
	MismatchChannels: "a linked comet has other durable channels, so not all of their messages are kept; give all comets the same durable-channels",
}

func (r *storeReport) mismatch(own *storeReport) Mismatch {
	switch {
	case len(r.Channels) == 0:
		return MismatchNoStore
	case !r.shares(own.Log):
		return MismatchStore
	case !r.coversAll(own.Channels) || !own.coversAll(r.Channels):
		return MismatchChannels
	}
	return ""
}

// storePeer is a linked comet.
type storePeer struct {
	url string
	storeReport
}

// storePeers has the reports of the linked comets. Its lock is a leaf.
type storePeers struct {
	mu        sync.RWMutex
	bySession map[*session]storePeer // ended sessions stay until the next call of linked

	seen, logged map[string]Mismatch // by URL; owned by the journal's checker
	watching     atomic.Bool         // for storeReport.Watches
}

// noteStoreReport takes the report of a peer. The url comes with its handshake only.
func (d *durable) noteStoreReport(peer *session, url string, raw bayeux.RawJSON) {
	if d == nil {
		return
	}
	p := storePeer{string([]byte(url)), parseStoreReport(raw)} // a copy, so as not to keep the request
	d.peers.mu.Lock()
	defer d.peers.mu.Unlock()
	p.url = cmp.Or(p.url, d.peers.bySession[peer].url)
	d.peers.bySession[peer] = p
}

// reads reports whether a peer gets a channel's messages from this log.
func (ps *storePeers) reads(peer *session, log, channel string) bool {
	ps.mu.RLock()
	p := ps.bySession[peer]
	ps.mu.RUnlock()
	return p.shares(log) && p.covers(channel)
}

// linked returns the peers whose sessions live, sorted by URL, and forgets the others.
func (ps *storePeers) linked(sessions *registry) (live []storePeer) {
	ps.mu.RLock()
	all := maps.Clone(ps.bySession)
	ps.mu.RUnlock()
	for session, p := range all {
		if sessions.find(session.id) != nil {
			live = append(live, p)
			continue
		}
		ps.mu.Lock()
		delete(ps.bySession, session)
		ps.mu.Unlock()
	}
	slices.SortFunc(live, func(a, b storePeer) int { return cmp.Compare(a.url, b.url) })
	return live
}

func (d *durable) report() storeReport {
	span, err := d.journal.Status()
	return storeReport{Channels: d.channels, Log: span.Log, Up: err == nil, Notes: true, Watches: d.peers.watching.Load()}
}

// StoreReport returns what this comet tells others under [bayeux.ExtStore], or nothing without durable channels. An
// *oort.Cloud sends it over its links.
func (s *Server) StoreReport() bayeux.RawJSON {
	if s.durable == nil {
		return ""
	}
	text, _ := bayeux.JSON(s.durable.report()) // strings in a struct: cannot fail
	return text
}

// StoreReachedOnlyBy returns the Oort URLs of the linked comets that reach this comet's store while it does not itself.
// An *oort.Cloud steps back for them.
func (s *Server) StoreReachedOnlyBy() (urls []string) {
	info := s.InspectStore()
	for _, c := range info.Comets {
		if !info.Up && c.Up && c.Mismatch != MismatchStore && c.Mismatch != MismatchNoStore {
			urls = append(urls, c.URL)
		}
	}
	return urls
}

// warnMismatches logs each mismatch once, when two checks in a row have seen it. Comets notice a replaced store one
// after the other.
func (s *Server) warnMismatches() {
	ps, seen := &s.durable.peers, map[string]Mismatch{}
	logged := map[string]Mismatch{}
	for _, c := range s.InspectStore().Comets {
		if c.Mismatch == "" {
			continue
		}
		seen[c.URL] = c.Mismatch
		if logged[c.URL] = ps.logged[c.URL]; ps.seen[c.URL] == c.Mismatch && logged[c.URL] != c.Mismatch {
			logged[c.URL] = c.Mismatch
			s.log.Warn(c.Problem, zap.String("url", c.URL), zap.String("reason", string(c.Mismatch)))
		}
	}
	maps.DeleteFunc(logged, func(_ string, why Mismatch) bool { return why == "" })
	if len(logged) == 0 && len(ps.logged) > 0 {
		s.log.Info("all linked comets read the same store, with the same durable channels")
	}
	ps.seen, ps.logged = seen, logged
}

// mismatchGauges count the linked comets with each mismatch.
func (s *Server) mismatchGauges() (gauges []prometheus.Collector) {
	for why := range mismatchTexts {
		gauges = append(gauges, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "halley_comet_store_mismatches", ConstLabels: prometheus.Labels{"reason": string(why)},
			Help: "Linked comets that do not read the same store with the same durable channels, by reason.",
		}, func() float64 {
			return float64(len(slices.DeleteFunc(s.InspectStore().Comets, func(c StoreComet) bool { return c.Mismatch != why })))
		}))
	}
	return gauges
}
