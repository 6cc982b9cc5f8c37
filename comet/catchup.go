package comet

import (
	"cmp"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet/internal/journal"
)

// A session that catches up has at most so many messages in its mailbox, whatever its backlog. An answer costs a round
// trip, so a client that needs connects for its messages gets more at a time.
const (
	pushWindow = 128
	pollWindow = 512
)

// gapMessage carries nothing but a mark.
const gapMessage = `{"channel":"` + resume.GapChannel + `"}`

func (s *session) windowLocked() int {
	window := pollWindow
	if s.pushesLocked() {
		window = pushWindow
	}
	return max(1, min(window, s.srv.cfg.MaxQueue/2))
}

// answerBytes limits the messages of cursors in one answer. CometD's Java client refuses more than 1 MiB by default, and
// would be sent the same again.
const answerBytes = 512 << 10

func (s *session) windowBytesLocked() int {
	if s.pushesLocked() {
		return s.srv.cfg.MaxQueueBytes / 2
	}
	return min(answerBytes, s.srv.cfg.MaxQueueBytes/2)
}

// wantsPageLocked reports whether a cursor is behind, and the mailbox is nearly empty.
func (s *session) wantsPageLocked() bool {
	f, n := s.follower, s.mailbox.Len()
	return f.cursors.Behind() && !f.paused && !f.stale && s.state.live() &&
		(n == 0 || n <= s.windowLocked()/4 && s.mailbox.Bytes() <= s.windowBytesLocked()/4)
}

// feedSoonLocked has the next page brought, if one is wanted. It is called after each change of the mailbox or the cursors.
func (s *session) feedSoonLocked() {
	if !s.follower.feeding && s.wantsPageLocked() {
		s.follower.feeding = true
		s.srv.durable.fromRing.Do(s.feed)
	}
}

// feed gives one cursor a turn.
func (s *session) feed() {
	d := s.srv.durable
	s.mu.Lock()
	if !s.wantsPageLocked() {
		s.follower.feeding = false
		s.mu.Unlock()
		return
	}
	t, limit := s.follower.cursors.Next(), s.windowLocked()-s.mailbox.Len()
	s.mu.Unlock()
	if t.Waits {
		s.endTurn(func(*journal.Cursors) { s.stallLocked(t) })
	} else if t.Gap != "" {
		o := withMark(gapMessage, resume.GapChannel, t.Cursor, t.Mark)
		s.endTurn(func(cs *journal.Cursors) {
			if !cs.Tell(t, func() bool { return s.putLocked(o, s.windowLocked()) }) {
				s.stallLocked(t)
			}
		})
	} else if page, ok := d.journal.Recent(t.Cursor.Name, t.Position, limit); ok && t.Since.IsZero() && !s.srv.passesUnkept(t) {
		s.fill(t, page)
	} else {
		d.fromStore.Do(func() { s.feedFromStore(t, limit) })
	}
}

func (s *session) feedFromStore(t journal.Turn, limit int) {
	ctx, j := s.srv.life, s.srv.durable.journal
	var page journal.Page
	var gap resume.Reason
	var err error
	if t.Since.IsZero() {
		page, gap, err = j.Fetch(ctx, t.Cursor.Name, t.Position, limit)
	} else {
		t.Position, page, err = j.FetchSince(ctx, t.Cursor.Name, t.Since, limit)
		t.Cursor.Excused = s.srv.coverage.Since(t.Cursor.Name)
	}
	switch {
	case err != nil:
		s.endTurn(func(*journal.Cursors) { s.stallLocked(t) })
	case gap != "":
		s.skip(t, cmp.Or(page.Through, j.Now(t.Cursor.Name)), gap)
	case s.srv.passesUnkept(t):
		s.skip(t, j.Now(t.Cursor.Name), resume.NotDurable)
	default:
		s.fill(t, page)
	}
}

// fill queues a page, as far as there is room.
func (s *session) fill(t journal.Turn, page journal.Page) {
	d := s.srv.durable
	messages := make([]*outgoing, len(page.Entries))
	for i, e := range page.Entries {
		if d.keeps(e.Channel) && !s.published(&e.Record) {
			messages[i] = s.formOf(e, t.Cursor)
		}
	}
	var tooLarge *journal.Entry
	queued := 0
	s.mu.Lock()
	complete := s.follower.cursors.Fill(t, page, d.journal.Head(), func(i int) journal.Outcome {
		switch o := messages[i]; {
		case o == nil:
			return journal.Skipped
		case s.follower.paused:
		case !s.canReadLocked(o):
			s.srv.dropUnreadable(s, o)
			return journal.Skipped
		case !s.acceptsLocked(o):
			s.srv.tooLarge(s, o.largeOrSize())
			if t.Cursor.Replay {
				return journal.Skipped // that wire cannot tell it, and would ask for the message again
			}
			tooLarge = page.Entries[i]
		case s.putLocked(o, s.windowLocked()):
			queued++
			return journal.Queued
		}
		return journal.NoRoom
	})
	if !complete && queued == 0 && tooLarge == nil {
		s.stallLocked(t)
	}
	s.mu.Unlock()
	d.caughtUp.Add(float64(queued))
	if tooLarge != nil {
		s.skip(t, tooLarge.Position, resume.TooLarge)
	} else {
		s.endTurn(nil)
	}
}

// formOf returns an entry as this session gets it, or nil if one of its extensions deletes it.
func (s *session) formOf(e *journal.Entry, c *journal.Cursor) *outgoing {
	if !s.rewrites() {
		return sharedForm(e, c)
	}
	own, err := bayeux.Parse(e.Message)
	if err != nil || len(own) != 1 || !s.srv.outgoingMessage(s.extensions(), s.handle(), &Message{Message: &own[0]}) {
		return nil
	}
	return withPosition(bayeux.RawJSON(own[0].AppendBroadcast(nil)), e, c)
}

// skip moves a cursor over a gap. Salesforce's extension can tell of one only in the reply to a subscribe, so its client
// has to handshake again. So has one whose cursor was beyond the end of a restored store: a client heeds a gap that leads
// backwards only if it names the client's own position.
func (s *session) skip(t journal.Turn, to uint64, why resume.Reason) {
	moved, anew := false, false
	s.endTurn(func(cs *journal.Cursors) {
		anew = t.Cursor.Replay || to < t.Position && t.Cursor.Advanced()
		if moved = cs.Skip(t, to, why); moved && anew {
			cs.Remove(t.Cursor.Name)
			s.follower.paused = true
		}
	})
	if moved {
		s.srv.gap(s, t.Cursor.Name, t.Position, why)
	}
	if moved && anew {
		s.handle().Expire()
	}
}

// stallLocked puts a cursor off until the store's next check, unless it only waits for the mailbox to empty.
func (s *session) stallLocked(t journal.Turn) {
	if s.wantsPageLocked() {
		s.follower.cursors.Stall(t)
		s.srv.durable.stalled.Store(true)
	}
}

// endTurn calls last, if it is given, under the session's lock, and lets the next turn begin.
func (s *session) endTurn(last func(*journal.Cursors)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last != nil {
		last(&s.follower.cursors)
	}
	s.follower.feeding = false
	s.accountLocked()
	s.wakeLocked()
}
