package comet

import (
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet/internal/journal"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// marksPeriod is the least time between two connect replies with positions. They keep quiet subscriptions from expiring,
// and would swell every answer of a busy poller.
const marksPeriod = 5 * time.Second

// follower is the state of a session that has subscriptions with positions. It is guarded by the session.
//
// A client's position says that it has had everything before. So what it gets must never have a hole: over HTTP messages
// come only with connect replies, which cannot overtake each other, and nothing is sent after a connection may have lost
// something until a connect has named what has come. A counting client needs none of this: its mailbox resends exactly
// what was lost.
type follower struct {
	cursors    journal.Cursors
	marked     time.Time // when a connect reply last had positions
	replied    string    // the id of the last connect that was answered
	broken     bool      // only a new session can go on without a hole
	catchingUp bool      // a lane has a task for the session
	paused     bool      // the connection has changed, and no connect has come since
	stale      bool      // the mailbox may hold messages that would come after a hole
}

// addCursor gives the session a cursor, unless it has one of that name and serial, and returns what the reply says of it.
func (s *session) addCursor(name string, replay bool, start journal.Start) resume.Mark {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.follower == nil {
		s.follower = &follower{}
	}
	c := s.follower.cursors.Add(name, replay, start)
	s.scheduleCatchUpLocked()
	return c.Mark()
}

// withCursors changes the session's cursors, if it has any.
func (s *session) withCursors(change func(*journal.Cursors)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.follower != nil {
		change(&s.follower.cursors)
		s.scheduleCatchUpLocked()
	}
}

// offerEntry gives the session a new entry through a cursor. It returns false if no cursor is for that channel. A session
// that cannot take the entry now falls behind, and loses nothing.
func (s *session) offerEntry(e *journal.Entry) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.follower
	if f == nil {
		return false
	}
	queued := false
	matched := f.cursors.Offer(e, func(c *journal.Cursor) bool {
		// Extensions run without locks, so a session that has one gets its entries in pages.
		// So does a publisher that does not want its own message.
		put := !f.paused && !f.stale && !s.hasOutgoingExtension() && !s.isOwnRecord(&e.Record) && s.enqueueDurableLocked(s.sharedEncoding(e, c), s.srv.cfg.queueLength()/2)
		queued = queued || put
		return put
	})
	s.mailboxChangedLocked()
	if queued {
		s.wakeDeliveryLocked()
	}
	return matched
}

// enqueueDurableLocked queues a cursor's message while the mailbox has fewer than limit. Cursors use at most half of the room, since
// a plain message that finds none ends the session.
func (s *session) enqueueDurableLocked(o *outgoing, limit int) bool {
	if n := s.mailbox.Len(); n > 0 && (n >= limit || s.mailbox.Bytes()+len(o.json) > s.durableWindowBytesLocked() || s.srv.backlog.halfFull()) {
		return false
	}
	if _, ok := s.makeRoomLocked(o); !ok || !s.state.isLive() {
		return false
	}
	s.mailbox.Put(o, len(o.json), true)
	s.srv.stats.deliveries.Inc()
	return true
}

// sharedEncoding returns an entry as all cursors like c send it to sessions like s.
func (s *session) sharedEncoding(e *journal.Entry, c *journal.Cursor) *outgoing {
	sender := s.visibleSender(e.User)
	key := journal.FormKey{Mark: c.Form, HasSender: sender != "", HasTime: s.wantsInfo}
	if c.Replay {
		key.Mark = replayExt
	}
	o, _ := e.Form(key, func() any {
		return s.encodeWithPosition(bayeux.RawJSON(broadcastOf(&e.Record)), sender, e, c)
	}).(*outgoing)
	return o
}

// encodeWithPosition adds the position of e to its message, and the sender unless that is empty. A session that has asked for
// sessionExt is also told when the message was stored, since it may be delivered much later.
func (s *session) encodeWithPosition(message bayeux.RawJSON, sender string, e *journal.Entry, c *journal.Cursor) *outgoing {
	ext := message.Field("ext")
	if sender != "" {
		ext = ext.With(bayeux.ExtUser, bayeux.String(sender))
	}
	if s.wantsInfo {
		ext = ext.With(endpoint.ExtStoredTime, bayeux.String(e.Time.UTC().Format(time.RFC3339Nano)))
	}
	if !c.Replay {
		return withResumeMark(message, ext, e.Channel, c, resume.Mark{Position: e.Position})
	}
	o := newOutgoing(e.Channel, []byte(withReplayID(message.With("ext", ext), &e.Record)), 0)
	o.replay = true
	return o
}

// withResumeMark gives a message an ext that also has the mark.
func withResumeMark(message, ext bayeux.RawJSON, channel string, c *journal.Cursor, mark resume.Mark) *outgoing {
	var marks resume.Marks
	mark.Serial = c.Serial
	marks.Add(c.Name, mark)
	o := newOutgoing(channel, []byte(message.With("ext", ext.With(resume.Ext, marks.JSON()))), 0)
	o.marked = true
	return o
}

func hasResumeMark(o *outgoing) bool { return o.marked }

// pauseCursorsLocked stops the cursors when the session loses or gets a socket.
func (s *session) pauseCursorsLocked() {
	if s.follower == nil || s.isCountingClientLocked() {
		return
	}
	f := s.follower
	f.paused, f.stale = true, true
	if _, queued := f.cursors.ReplayUnconfirmed(); queued && s.sock == nil && !s.usesAcksLocked() && !s.isMoving() { // a move needs an orderly close
		f.broken = true
	}
	s.mailboxChangedLocked()
	if s.held != nil && s.held.sock == nil {
		s.endHeldConnectLocked(outcomeTimeout) // so that the next connect comes soon
	}
}

// confirmPositionsLocked takes the marks of a connect, and goes back to them if something may have been lost. It returns
// false if the client has to subscribe anew instead.
//
// Salesforce's extension names its ids only in a subscribe. All that shows its lost answer is how a client tries again:
// Faye's repeats the connect with its id, and CometD's asks for an answer at once.
func (s *session) confirmPositionsLocked(a connectRequest) bool {
	f := s.follower
	if f == nil {
		return true
	}
	if s.isCountingClientLocked() {
		f.cursors.Confirm(a.marks)
		return true
	}
	if again := a.asSent.IsUrgent() || (a.asSent.ID != "" && a.asSent.ID == f.replied); !again {
		f.cursors.ReplayArrived()
	} else if lost, _ := f.cursors.ReplayUnconfirmed(); lost && !s.usesAcksLocked() {
		f.broken = true
	}
	lost := !f.cursors.Confirm(a.marks) && a.sock == nil
	f.broken = f.broken || (lost && f.cursors.Abandoned())
	if f.broken {
		f.paused, f.stale = true, true
	} else if f.paused || lost {
		f.cursors.Rewind()
		f.paused, f.stale = false, true
	}
	s.mailboxChangedLocked()
	return !f.broken
}

// dropStaleLocked removes what was queued before a pause or a rewind. It waits for a socket's writer, which may still give
// some back, and past whose lease nothing leaves.
func (s *session) dropStaleLocked() {
	if f := s.follower; f.stale && s.mailbox.Leased() == 0 {
		s.mailbox.Remove(func(o *outgoing) bool { return o.marked || (o.replay && f.broken) })
		f.stale = false
	}
}

// addReplyPositionsLocked adds positions to a connect reply, unless it overtakes messages of the cursors. later are the waiting
// messages that do not go ahead of it. endsLease says that it is written after the leased messages, or not at all.
func (s *session) addReplyPositionsLocked(reply *bayeux.Reply, later []*outgoing, endsLease bool) {
	f := s.follower
	if f == nil || !reply.Successful {
		return
	}
	f.replied = strings.Clone(reply.ID)
	mayOvertakeLease := s.mailbox.Leased() > 0 && !endsLease
	if s.pushesOverSocketLocked() && s.numUndeliveredLocked() == 0 && !mayOvertakeLease {
		f.cursors.Answered()
	}
	if !s.state.isLive() || f.paused || f.stale || time.Since(f.marked) < marksPeriod ||
		mayOvertakeLease || slices.ContainsFunc(later, hasResumeMark) {
		return
	}
	if marks := f.cursors.Marks(s.srv.durable.journal.Delivered()); !marks.Empty() {
		reply.SetExt(resume.Ext, marks.JSON())
		f.marked = time.Now()
	}
}
