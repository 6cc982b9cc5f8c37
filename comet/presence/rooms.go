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

func (p pair) split() (room, user string) {
	room, user, _ = strings.Cut(string(p), "\n")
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

// addPairLocked counts one more comet that has a pair. The lock is held.
func (p *Presence) addPairLocked(k pair) {
	room, user := k.split()
	users := p.rooms[room]
	if users == nil {
		users = map[string]int{}
		p.rooms[room] = users
	}
	users[user]++
	if users[user] == 1 {
		p.pairs++
		p.noteChangeLocked(room, user, true)
	}
}

// removePairLocked undoes one addPairLocked.
func (p *Presence) removePairLocked(k pair) {
	room, user := k.split()
	users := p.rooms[room]
	users[user]--
	if users[user] > 0 {
		return
	}
	delete(users, user)
	if len(users) == 0 {
		delete(p.rooms, room)
	}
	p.pairs--
	p.noteChangeLocked(room, user, false)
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
