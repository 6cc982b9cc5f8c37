package presence

import (
	"container/list"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort/object"
	"github.com/halleycomet/halley/comet"
)

const (
	// maxRooms is in how many rooms a user is counted at one comet, so that nobody can use up maxBytes alone.
	maxRooms = 2000
	// maxBytes limits a comet's own pairs as JSON. Its part of the shared map has room for a little more.
	maxBytes = 12 << 20
)

// stay is a pair of this comet. It lasts from the user's first subscription until linger after the end of the last.
type stay struct {
	pair     pair
	sessions int
	// Without sessions: when it ends, and its place in Presence.ending.
	until time.Time
	place *list.Element
}

// seat is a subscription that is counted.
type seat struct {
	session *comet.Session
	room    string
}

func (p pair) size() int { return len(bayeux.String(string(p))) + len(":0,") }

// updateSubscription looks at a subscription again. The events of one session may overtake each other, so they are only the
// occasion: what counts is the state under the lock.
func (p *Presence) updateSubscription(session *comet.Session, channel string) {
	if p.hasPresence(channel) {
		p.recountSubscription(session, channel)
	} else if source := p.watchedChannel(channel); source != "" {
		p.updateWatcher(session, channel, roomOf(source), true)
	}
}

// reassignSession moves a session's subscriptions to its new user.
func (p *Presence) reassignSession(session *comet.Session) {
	for _, channel := range session.Subscriptions() {
		if p.hasPresence(channel) {
			p.recountSubscription(session, channel)
		}
	}
}

func (p *Presence) recountSubscription(session *comet.Session, channel string) {
	at := seat{session, roomOf(channel)}
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.seats[at]; s != nil {
		delete(p.seats, at)
		s.sessions--
		if s.sessions == 0 {
			s.until, s.place = time.Now().Add(linger), p.ending.PushBack(s)
		}
	}
	user := p.users.User(session)
	if user == "" || !session.Subscribed(channel) {
		return
	}
	s := p.stayOf(pairOf(at.room, user))
	if s == nil {
		p.uncounted.Inc()
		p.warnings.Log(p.log, zap.WarnLevel, "a user is not counted as present: the user or this comet is in too many channels",
			zap.String("user", user), zap.String("channel", channel))
		return
	}
	if s.place != nil {
		p.ending.Remove(s.place)
		s.place = nil
	}
	s.sessions++
	p.seats[at] = s
}

// stayOf finds or begins a stay. It returns nil at a limit. The lock is held.
func (p *Presence) stayOf(k pair) *stay {
	if s := p.stays[k]; s != nil {
		return s
	}
	_, user := k.split()
	size := k.size()
	if p.perUser[user] >= maxRooms || p.bytes+size > maxBytes || len(p.stays) >= object.MaxItems {
		return nil
	}
	s := &stay{pair: k}
	p.stays[k], p.bytes = s, p.bytes+size
	p.perUser[user]++
	p.addPairLocked(k)
	p.unshared.note(k, true)
	return s
}

// expireAbsentUsers ends those whose users have not come back in time. The lock is held.
func (p *Presence) expireAbsentUsers(now time.Time) {
	for first := p.ending.Front(); first != nil && !first.Value.(*stay).until.After(now); first = p.ending.Front() {
		k := p.ending.Remove(first).(*stay).pair
		_, user := k.split()
		delete(p.stays, k)
		p.bytes -= k.size()
		p.perUser[user]--
		if p.perUser[user] == 0 {
			delete(p.perUser, user)
		}
		p.removePairLocked(k)
		p.unshared.note(k, false)
	}
}
