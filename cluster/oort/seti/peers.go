package seti

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
)

const (
	// entryBytes is about what a remote user takes besides the name.
	entryBytes = 64
	// maxGone limits peer.gone once any list has arrived. The list that answers a subscription may never come: a Seti that
	// starts later sends none.
	maxGone = 10_000
)

// peer is one run of another comet. Seti.mu guards what follows lastMessage.
type peer struct {
	id, url, channel string
	unsent           []bayeux.RawJSON // the rest of a list, and the changes since; only the announcer uses it
	lastMessage      atomic.Int64     // when it was last sent a message to a user, in Unix milliseconds

	observes bool // it has a Seti
	isHalley bool // its Seti is Halley's, not CometD's

	// What is known of its users.
	users      map[string]uint32 // the value is listNumber at the time when the user was last named
	listNumber uint32
	peakUsers  int  // the largest number of users since the map was made
	listing    bool // the pieces of a list are arriving
	listed     bool // a list has arrived
	truncated  bool // names were left out since its last list began
	// gone has those who went while the list that answers a subscription is awaited, since that list may be older.
	// Otherwise it is nil.
	gone map[string]struct{}

	// What it must be sent.
	resync     resync
	nextList   time.Time // not before
	checkpoint uint64    // the latest that it was sent
	awaitsLink bool      // that one was sent when its answer could not arrive
}

func (p *peer) hasUser(user string) bool {
	_, ok := p.users[user]
	return ok
}

func (p *peer) userHasLeft(user string) bool {
	_, ok := p.gone[user]
	return ok
}

// hasCompleteList reports whether the peer has no other users than those in its table.
func (p *peer) hasCompleteList() bool { return p.listed && !p.listing && !p.truncated }

func (s *Seti) onJoin(m oort.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.peers[m.URL]; old != nil { // it has moved to another URL without a restart
		s.removePeer(old)
	}
	s.peers[m.URL] = &peer{id: m.ID, url: m.URL, channel: channelOf(m.URL), users: map[string]uint32{}, gone: map[string]struct{}{}}
}

func (s *Seti) onLeave(m oort.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peerOf(m); p != nil {
		s.removePeer(p)
	}
}

// peerOf returns nil if another comet has taken the member's URL. The lock is held.
func (s *Seti) peerOf(m oort.Member) *peer {
	if p := s.peers[m.URL]; p != nil && p.id == m.ID {
		return p
	}
	return nil
}

func (s *Seti) removePeer(p *peer) {
	delete(s.peers, p.url)
	for user := range p.users {
		s.remoteBytes -= entryBytes + len(user)
		s.queuePresenceEvent(user, p.url, false)
	}
	s.forgetDepartedUsers(p)
	for _, r := range s.requests {
		r.recordAnswer(p.url, nil)
	}
}

func (s *Seti) onSubscribe(from oort.Member, channel string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch p := s.peerOf(from); {
	case p == nil:
	case channel == channelAll:
		p.observes = true
		p.nextList = time.Time{} // No presence is sent before this list, and subscribes wait for those.
		s.scheduleResync(p, resyncReplace)
	case channel == channelRequests:
		s.repeatCheckpoint(p)
	}
}

// onObserve prepares for the list with which CometD answers: what is known by now counts only if the list confirms it.
func (s *Seti) onObserve(at oort.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peerOf(at); p != nil && !p.isHalley {
		s.forgetDepartedUsers(p)
		p.listNumber++
		p.gone = map[string]struct{}{}
	}
}

// receivePresence applies a presence. Those on /seti/all are in order, but for the list with which CometD answers a
// subscription: it takes no lock between making and sending that, so changes can overtake it. The list that CometD sends on
// this comet's own channel takes the other link, and may be older than all of them.
func (s *Seti) receivePresence(from oort.Member, data bayeux.RawJSON, inOrder bool) {
	fields := map[string]bayeux.RawJSON{}
	data.Members(func(key string, value bayeux.RawJSON) {
		switch key {
		case "userIds", "oortURL", "presence", "replace", "alive", fieldMore:
			fields[key] = value
		}
	})
	users, ok := fields["userIds"].Strings()
	present, replace := fields["presence"] == "true", fields["replace"] == "true"
	isBoolean := present || fields["presence"] == "false"
	if !ok || fields["oortURL"].Text() != from.URL || !isBoolean {
		s.drops.count(dropMalformed, from.URL)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peerOf(from)
	if p == nil {
		return
	}
	p.isHalley = p.isHalley || fields[fieldMore] != ""
	if fields["alive"] == "true" {
		s.scheduleResync(p, resyncAdd)
	}
	if !inOrder {
		s.confirmLeaveByCometD(p)
	}
	switch {
	case replace && !inOrder:
		s.applyInterimList(p, users)
		return
	case replace && fields["alive"] == "true" && !p.isHalley && p.gone != nil && !p.truncated:
		p.listing = true // users who arrived since the subscription already have this list's number
		users = slices.DeleteFunc(users, p.userHasLeft)
	case replace:
		p.listNumber++
		p.listing, p.truncated = true, false
		s.forgetDepartedUsers(p)
	}
	for _, user := range users {
		if !present {
			s.removeRemoteUser(p, user)
		} else if inOrder || !p.userHasLeft(user) {
			s.addRemoteUser(p, user, p.listNumber)
		}
	}
	if p.listing && inOrder && fields[fieldMore] != "true" {
		s.finishUserList(p)
	}
	if len(p.users) < p.peakUsers/4 { // a map keeps the memory of its largest size
		p.users, p.peakUsers = maps.Collect(maps.All(p.users)), len(p.users)
	}
}

// applyInterimList fills the table until a list comes in order, which has to confirm these users. Once there is a list, it
// says nothing that the other link does not.
func (s *Seti) applyInterimList(p *peer, users []string) {
	if p.listed {
		return
	}
	p.listed = true
	for _, user := range users {
		if !p.hasUser(user) && !p.userHasLeft(user) {
			s.addRemoteUser(p, user, p.listNumber-1)
		}
	}
}

// finishUserList forgets the users that a list has not named. They are kept until then, so that nobody seems to go and return
// between its pieces.
func (s *Seti) finishUserList(p *peer) {
	p.listing, p.listed = false, true
	s.repeatCheckpoint(p)
	s.forgetDepartedUsers(p)
	for user, list := range p.users {
		if list != p.listNumber {
			s.removeRemoteUser(p, user)
		}
	}
}

func (s *Seti) addRemoteUser(p *peer, user string, list uint32) {
	if p.hasUser(user) {
		p.users[strings.Clone(user)] = list // the assignment replaces the key, too
	} else if s.reserveUserBytes(p, user) {
		user = strings.Clone(user) // or it would keep the whole message in memory
		p.users[user] = list
		p.peakUsers = max(p.peakUsers, len(p.users))
		s.queuePresenceEvent(user, p.url, true)
	}
}

func (s *Seti) removeRemoteUser(p *peer, user string) {
	if p.hasUser(user) {
		delete(p.users, user)
		s.remoteBytes -= entryBytes + len(user)
		s.queuePresenceEvent(strings.Clone(user), p.url, false)
	}
	if p.listed && len(p.gone) >= maxGone {
		s.forgetDepartedUsers(p)
	}
	if p.gone != nil && !p.userHasLeft(user) && s.reserveUserBytes(p, user) {
		p.gone[strings.Clone(user)] = struct{}{}
	}
}

// reserveUserBytes accounts for a name, or reports that it is not to be kept.
func (s *Seti) reserveUserBytes(p *peer, user string) bool {
	switch {
	case !validUser(user):
		s.drops.count(dropMalformed, p.url)
	case s.remoteBytes+entryBytes+len(user) > s.remoteLimit:
		p.truncated = true
		s.drops.count(dropFull, p.url)
	default:
		s.remoteBytes += entryBytes + len(user)
		return true
	}
	return false
}

func (s *Seti) forgetDepartedUsers(p *peer) {
	for user := range p.gone {
		s.remoteBytes -= entryBytes + len(user)
	}
	p.gone = nil
}
