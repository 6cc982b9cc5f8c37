package comet

import (
	"context"
	"slices"
	"time"

	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet/internal/journal"
	"github.com/halleycomet/halley/comet/store"
)

// Messages that are not kept, although their channel is durable somewhere. A comet that has the store notes them there
// (journal.Coverage), so that clients that were away are told of a gap. It knows of those that are published here, and
// of those that come over a link: it subscribes to its durable channels at all other comets, which forward only what
// it cannot read in the store.

// linkingTime is how long a comet may take to be linked with those that were there before it.
const linkingTime = time.Minute

// noteUnkept is called for each broadcast that does not go through the store. What is forwarded on a channel that is
// not durable here may have been kept where it was published.
func (s *Server) noteUnkept(channel string, forwarded bool) {
	if s.coverage != nil && !protected(channel) && (!forwarded || s.durable.keeps(channel)) {
		s.coverage.NoteUnkept(channel)
	}
}

// noteUnwatchedPeers makes up for the time before this comet's start. A peer that notes nothing may have published
// anything then, unless another comet was watching it.
func (s *Server) noteUnwatchedPeers() {
	d := s.durable
	own, watched := d.report(), s.coverage.First() || time.Since(d.started) > linkingTime
	if own.Watches {
		return
	}
	var unkept []string
	for _, p := range d.peers.linked(s.sessions) {
		watched = watched || p.Watches && p.mismatch(&own) == ""
		for _, pattern := range d.channels {
			if !p.shares(own.Log) || !p.Notes && !p.covers(pattern) {
				unkept = append(unkept, pattern)
			}
		}
	}
	if !watched {
		for _, pattern := range unkept {
			s.coverage.NoteUnkept(pattern)
		}
	}
	if len(unkept) > 0 {
		d.peers.watching.Store(true)
	}
}

// checkPosition says why a subscription cannot be continued after a position, or nothing. An error leaves that open.
func (s *Server) checkPosition(ctx context.Context, name string, position uint64) (resume.Reason, error) {
	if gap, err := s.durable.journal.Check(ctx, position); gap != "" || err != nil {
		return gap, err
	}
	if time.Since(s.durable.started) < linkingTime {
		s.noteUnwatchedPeers() // clients return before the next check of the store
	}
	if s.coverage.Lacks(name, position) {
		return resume.NotDurable, nil
	}
	return "", nil
}

// passesUnkept reports whether a cursor that is behind has a time before it in which messages were not kept.
func (s *Server) passesUnkept(t journal.Turn) bool {
	return t.Since.IsZero() && max(t.Position, t.Cursor.Excused) < s.coverage.Since(t.Cursor.Name)
}

// holdStoreLimits keeps the store's limits from being lowered while a linked comet cannot note those that it wants.
func (s *Server) holdStoreLimits() {
	d := s.durable
	if shared, ok := s.cfg.Store.(store.Shared); ok {
		log := d.report().Log
		shared.HoldLimits(slices.ContainsFunc(d.peers.linked(s.sessions), func(p storePeer) bool { return p.shares(log) && !p.Notes }))
	}
}
