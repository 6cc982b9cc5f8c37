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
	// maxGone ends the wait for the list that answers a subscription, once another has come. A Seti that starts after the
	// subscription sends none.
	maxGone = 10_000
)

// peer is one run of another comet. Seti.mu guards what follows lastMessage.
type peer struct {
	id, url, channel string
	unsent           []bayeux.RawJSON // the rest of a list, and the changes since; only announce uses it
	lastMessage      atomic.Int64     // when it was last sent a message to a user, in Unix milliseconds

	observes bool // it has a Seti
	halley   bool // that is this package's

	// What is known of its users.
	users   map[string]uint32 // with the number of the last list, at the time when the user was last named
	list    uint32
	most    int  // the largest number of users since the map was made
	listing bool // the pieces of a list are arriving
	listed  bool // a list has arrived
	full    bool // names were left out since its last list began
	// gone has those who went while the list that answers a subscription is awaited, since that list may be older.
	// Otherwise it is nil.
	gone map[string]struct{}

	// What it gets.
	owed     debt
	nextList time.Time // not before
}

func (p *peer) has(user string) bool {
	_, ok := p.users[user]
	return ok
}

func (p *peer) went(user string) bool {
	_, ok := p.gone[user]
	return ok
}

// known reports whether the peer has no other users than those in its table.
func (p *peer) known() bool { return p.listed && !p.listing && !p.full }

func (s *Seti) onJoin(m oort.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.peers[m.URL]; old != nil { // it has moved to another URL without a restart
		s.forget(old)
	}
	s.peers[m.URL] = &peer{id: m.ID, url: m.URL, channel: channelOf(m.URL), users: map[string]uint32{}, gone: map[string]struct{}{}}
}

func (s *Seti) onLeave(m oort.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peerOf(m); p != nil {
		s.forget(p)
	}
}

// peerOf returns nil if another comet has taken the member's URL. The lock is held.
func (s *Seti) peerOf(m oort.Member) *peer {
	if p := s.peers[m.URL]; p != nil && p.id == m.ID {
		return p
	}
	return nil
}

func (s *Seti) forget(p *peer) {
	delete(s.peers, p.url)
	for user := range p.users {
		s.remoteBytes -= entryBytes + len(user)
		s.tell(user, p.url, false)
	}
	s.forgetGone(p)
	for _, r := range s.requests {
		r.settle(p.url, nil)
	}
}

func (s *Seti) onSubscribe(from oort.Member, channel string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peerOf(from); p != nil && channel == channelAll {
		p.observes = true
		s.owe(p, wholeList)
	}
}

// onObserve prepares for the list with which CometD answers: what is known by now counts only if the list confirms it.
func (s *Seti) onObserve(at oort.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peerOf(at); p != nil && !p.halley {
		s.forgetGone(p)
		p.list++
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
	if !ok || fields["oortURL"].Text() != from.URL || !present && fields["presence"] != "false" {
		s.drops.count(dropMalformed, from.URL)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peerOf(from)
	if p == nil {
		return
	}
	p.halley = p.halley || fields[fieldMore] != ""
	if fields["alive"] == "true" {
		s.owe(p, names)
	}
	if !inOrder {
		s.settleCometD(p)
	}
	switch {
	case replace && !inOrder:
		s.takeInterimList(p, users)
		return
	case replace && fields["alive"] == "true" && !p.halley && p.gone != nil && !p.full:
		p.listing = true // those who have come since the subscription bear its number already
		users = slices.DeleteFunc(users, p.went)
	case replace:
		p.list++
		p.listing, p.full = true, false
		s.forgetGone(p)
	}
	for _, user := range users {
		if !present {
			s.removeRemote(p, user)
		} else if inOrder || !p.went(user) {
			s.addRemote(p, user, p.list)
		}
	}
	if p.listing && inOrder && fields[fieldMore] != "true" {
		s.endList(p)
	}
	if len(p.users) < p.most/4 { // a map keeps the memory of its largest size
		p.users, p.most = maps.Collect(maps.All(p.users)), len(p.users)
	}
}

// takeInterimList fills the table until a list comes in order, which has to confirm these users. Once there is a list, it
// says nothing that the other link does not.
func (s *Seti) takeInterimList(p *peer, users []string) {
	if p.listed {
		return
	}
	p.listed = true
	for _, user := range users {
		if !p.has(user) && !p.went(user) {
			s.addRemote(p, user, p.list-1)
		}
	}
}

// endList forgets the users that a list has not named. They are kept until then, so that nobody seems to go and return
// between its pieces.
func (s *Seti) endList(p *peer) {
	p.listing, p.listed = false, true
	s.forgetGone(p)
	for user, list := range p.users {
		if list != p.list {
			s.removeRemote(p, user)
		}
	}
}

func (s *Seti) addRemote(p *peer, user string, list uint32) {
	if p.has(user) {
		p.users[strings.Clone(user)] = list // the assignment replaces the key, too
	} else if s.reserve(p, user) {
		user = strings.Clone(user) // or it would keep the whole message in memory
		p.users[user] = list
		p.most = max(p.most, len(p.users))
		s.tell(user, p.url, true)
	}
}

func (s *Seti) removeRemote(p *peer, user string) {
	if p.has(user) {
		delete(p.users, user)
		s.remoteBytes -= entryBytes + len(user)
		s.tell(strings.Clone(user), p.url, false)
	}
	if p.listed && len(p.gone) >= maxGone {
		s.forgetGone(p)
	}
	if p.gone != nil && !p.went(user) && s.reserve(p, user) {
		p.gone[strings.Clone(user)] = struct{}{}
	}
}

// reserve accounts for a name, or reports that it is not to be kept.
func (s *Seti) reserve(p *peer, user string) bool {
	switch {
	case !validUser(user):
		s.drops.count(dropMalformed, p.url)
	case s.remoteBytes+entryBytes+len(user) > s.remoteLimit:
		p.full = true
		s.drops.count(dropFull, p.url)
	default:
		s.remoteBytes += entryBytes + len(user)
		return true
	}
	return false
}

func (s *Seti) forgetGone(p *peer) {
	for user := range p.gone {
		s.remoteBytes -= entryBytes + len(user)
	}
	p.gone = nil
}
