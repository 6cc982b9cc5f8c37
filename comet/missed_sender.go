package comet

import (
	"cmp"
	"sync"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/gaps"
)

// This file tells another comet which of this comet's messages its link has not brought. Package gaps explains the method.

// linkState is what only the session of another comet has. The session's lock guards it.
type linkState struct {
	isLate bool // see forwardTimeout

	began   gaps.Stamp
	lostAt  gaps.Stamp // when the first message was made that found no room, or 0
	evicted gaps.Mark  // for the first message that was evicted before the link had confirmed it
}

// isCountingLinkLocked reports whether the session is the link of one of Halley's comets.
func (s *session) isCountingLinkLocked() bool { return s.peer && s.usesReceiptsLocked() }

func (s *session) isCountingLink() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isCountingLinkLocked()
}

// noteLostLocked is called for a message that a link will not get. Its session is about to end for that.
func (s *session) noteLostLocked(o *outgoing) {
	state := s.link
	state.lostAt = cmp.Or(state.lostAt, o.created)
}

// mustEndLinkLocked reports whether a message that a link cannot take ends its session, by which the other comet learns of the gap.
// A component's message that is too large does not, because the component would send it again in the next session.
func (s *session) mustEndLinkLocked(why dropReason, o *outgoing) bool {
	if !s.isCountingLinkLocked() || s.mayDropLocked() {
		return false
	}
	return why != dropTooLarge || !isCloudChannel(o.sizeRecord().channel)
}

func (s *session) mustEndLink(why dropReason, o *outgoing) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mustEndLinkLocked(why, o)
}

// noteEvictionLocked precedes the eviction of messages that a link has not confirmed.
func (s *session) noteEvictionLocked() {
	if !s.mailbox.HasEvicted(0) {
		s.link.evicted = gaps.NewMark(s.mailbox.Passed(), s.mailbox.All()[0].created)
	}
}

// maxMarks is about how many marks describe a session. A link confirms its messages before so many are in transit, unless it is frozen.
const maxMarks = 512

// describeLinkLocked says what a link lacks if its session ends now, for each number of messages that it may have received.
func (s *session) describeLinkLocked() gaps.Former {
	state, messages, passed := s.link, s.mailbox.All(), s.mailbox.Passed()
	latest := cmp.Or(state.lostAt, gaps.Now())
	marks := []gaps.Mark{gaps.NewMark(0, state.began)}
	if s.mailbox.HasEvicted(0) {
		marks = append(marks, gaps.NewMark(state.evicted[0], min(gaps.Stamp(state.evicted[1]), latest)))
	}
	mark := func(i int) {
		at := latest
		if i < len(messages) {
			at = min(at, messages[i].created)
		}
		marks = append(marks, gaps.NewMark(passed+int64(i), at))
	}
	written, _ := s.mailbox.AwaitingConfirmation()
	inTransit := written + s.mailbox.Leased()
	for i := 0; i < inTransit; i += 1 + inTransit/maxMarks {
		mark(i)
	}
	mark(inTransit)
	return gaps.Former{Session: shortID(s.id), Marks: marks}
}

// maxFormerLinks bounds the comets whose last session is remembered. One that was forgotten takes all messages for missing.
const maxFormerLinks = 256

// formerLinks has the last session in which each comet has subscribed, by its Oort ID. Its lock is a leaf.
type formerLinks struct {
	mu   sync.Mutex
	byID map[string]formerLink
}

type formerLink struct {
	live    *session // nil once it has ended
	final   gaps.Former
	endedAt gaps.Stamp
}

// noteSubscribe is called for each subscribe of a link.
func (all *formerLinks) noteSubscribe(link *session) {
	id := link.cometID()
	link.mu.Lock()
	defer link.mu.Unlock()
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byID == nil {
		all.byID = make(map[string]formerLink)
	}
	// A delayed subscribe of a session that has been replaced must not hide the newer session.
	other := all.byID[id].live
	if isNewest := other == nil || other.created <= link.created; isNewest && link.state.isLive() {
		all.byID[id] = formerLink{live: link}
	}
}

// noteEndLocked is called under the lock of a link's session, before its queue is emptied.
func (all *formerLinks) noteEndLocked(link *session) {
	all.mu.Lock()
	defer all.mu.Unlock()
	oldest := ""
	for id, former := range all.byID {
		if former.live == link {
			all.byID[id] = formerLink{final: link.describeLinkLocked(), endedAt: gaps.Now()}
		} else if former.live == nil && (oldest == "" || former.endedAt < all.byID[oldest].endedAt) {
			oldest = id
		}
	}
	if len(all.byID) > maxFormerLinks {
		delete(all.byID, oldest)
	}
}

func (all *formerLinks) find(id string) formerLink {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byID[id]
}

// describe returns the value of [gaps.Ext] for the reply to a comet's handshake.
func (all *formerLinks) describe(id string) bayeux.RawJSON {
	if link := all.find(id).live; link != nil {
		link.mu.Lock()
		defer link.mu.Unlock()
		if link.state.isLive() {
			return gaps.Encode(link.describeLinkLocked())
		}
	}
	return gaps.Encode(all.find(id).final)
}

// NoteSent follows a component's message on one of the cloud's own channels, whether or not any comet has got it. The topic says whom
// the message concerns. A comet whose link has a gap then learns of it through its component's OnMissed.
func (s *Server) NoteSent(channel, topic string) {
	if published, now := s.channels.published, gaps.Now(); published != nil {
		published.NoteAlone(gaps.TopicPrefix+topic, now)
		published.NoteAlone(channel, now)
	}
}

// precedingLocked returns the last message on a channel or pattern that a link's new subscription will not bring.
func (c *channels) precedingLocked(link *session, name string) gaps.Stamp {
	last := c.published.Latest(name)
	if last == 0 || isCloudChannel(name) { // No pattern brings the messages of components.
		return last
	}
	for _, pattern := range bayeux.Covering(name) {
		if wider := link.subscriptions.find(pattern); wider != nil {
			last = min(last, gaps.Stamp(wider.since.Load()))
		}
	}
	return last
}

// describePreceding returns the value of [gaps.Ext] for the reply to a link's subscribe, or nothing if no message has preceded it.
func (c *channels) describePreceding(link *session, names []string) bayeux.RawJSON {
	c.mu.RLock()
	defer c.mu.RUnlock()
	last, hasAny := make([]gaps.Stamp, len(names)), false
	for i, name := range names {
		if sub := link.subscriptions.find(name); sub != nil {
			last[i] = gaps.Stamp(sub.since.Load())
		} else { // It is a topic, or the session has just ended.
			last[i] = c.published.Latest(name)
		}
		hasAny = hasAny || last[i] != 0
	}
	if !hasAny {
		return ""
	}
	return gaps.Encode(gaps.Preceding{Now: gaps.Now(), Last: last})
}
