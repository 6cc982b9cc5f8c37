package presence

import (
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"slices"
	"strings"
)

// pair says that a user is in a room: the room, a line feed, and the user. No room has a line feed.
type pair string

func pairOf(room, user string) pair { return pair(room + "\n" + user) }

func (k pair) split() (room, user string) {
	room, user, _ = strings.Cut(string(k), "\n")
	return room, user
}

// roomOf returns the name under which a channel's users are kept. Clients choose channels, so a long one is hashed.
func roomOf(channel string) string {
	if len(channel) <= 48 {
		return strings.Clone(channel) // it may be part of a whole request
	}
	sum := sha256.Sum256([]byte(channel))
	return base64.RawURLEncoding.EncodeToString(sum[:18])
}

// add counts one more comet that has a pair. The lock is held.
func (p *Presence) add(k pair) {
	room, user := k.split()
	users := p.rooms[room]
	if users == nil {
		users = map[string]int{}
		p.rooms[room] = users
	}
	if users[user]++; users[user] == 1 {
		p.pairs++
		p.changed(room, user, true)
	}
}

// remove takes back one add. The lock is held.
func (p *Presence) remove(k pair) {
	room, user := k.split()
	users := p.rooms[room]
	if users[user]--; users[user] > 0 {
		return
	}
	if delete(users, user); len(users) == 0 {
		delete(p.rooms, room)
	}
	p.pairs--
	p.changed(room, user, false)
}

// usersIn returns the users of a room in no order, and never nil. The lock is held.
func (p *Presence) usersIn(room string) []string {
	users := p.rooms[room]
	return slices.AppendSeq(make([]string, 0, len(users)), maps.Keys(users))
}

// changes holds what has come (true) or gone. A change cancels its opposite, so they cannot pile up.
type changes[K comparable] map[K]bool

func (c *changes[K]) note(key K, come bool) {
	switch _, opposite := (*c)[key]; {
	case opposite:
		delete(*c, key)
	case *c == nil:
		*c = changes[K]{key: come}
	default:
		(*c)[key] = come
	}
}
