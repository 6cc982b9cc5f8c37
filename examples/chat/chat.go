package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort/seti"
	"github.com/halleycomet/halley/comet"
)

// chat keeps the members of rooms, and sees to it that people speak in their own
// names. On the wire, as in CometD's demo:
//
//	/service/members      {"room":"demo","user":"ann"}    join; a refusal comes back as {"error":"…"}
//	/members/demo         ["ann","bob"]                   who is there, when that changes
//	/chat/demo            {"chat":"hi"}                   goes to all as {"user":"ann","chat":"hi"}
//	/service/privatechat  {"room":"demo","peer":"bob","chat":"psst"}
//
// A private message comes to both as a message on /chat/demo with "scope":"private".
//
// A member is the user "demo/ann" of the Seti, which knows the users of all comets. A session is in one room at a time.
type chat struct {
	users   *seti.Seti
	joining sync.Mutex                 // held from looking for a name until it is taken
	rooms   map[string]map[string]bool // the names in each room; only sendMemberList uses it
}

const maxName = 32 // characters

func newChat(server *comet.Server, users *seti.Seti) (*chat, error) {
	c := &chat{users: users, rooms: make(map[string]map[string]bool)}
	users.OnPresence(c.sendMemberList)
	if _, err := server.HandleService("/service/members", c.handleJoin); err != nil {
		return nil, err
	}
	if _, err := server.HandleService("/service/privatechat", c.handlePrivateChat); err != nil {
		return nil, err
	}
	said, err := server.Channel("/chat/*")
	if err != nil {
		return nil, err
	}
	said.AddListener(c.addSender)
	lists, err := server.Channel("/members/*")
	if err != nil {
		return nil, err
	}
	// Only the server says who is there.
	lists.AddAuthorizer(comet.GrantTo(comet.OperationCreate | comet.OperationSubscribe))
	return c, nil
}

type refusal struct {
	Error string `json:"error"`
}

func (c *chat) handleJoin(m *comet.Message) (any, error) {
	var in struct{ Room, User string }
	if !parseData(m, &in) || in.Room == "" || strings.Contains(in.Room, "/") || !bayeux.ValidChannel("/members/"+in.Room) {
		return refusal{"no such room"}, nil
	}
	if in.User == "" || utf8.RuneCountInString(in.User) > maxName {
		return refusal{"a name has 1 to 32 characters"}, nil
	}
	// Two who take a name on different comets at the same moment both get it. A real service would take it from a token.
	user := in.Room + "/" + in.User
	c.joining.Lock()
	defer c.joining.Unlock()
	if c.users.User(m.From) != user && c.isOnline(user) {
		return refusal{"the name is taken"}, nil
	}
	return nil, c.users.Associate(user, m.From) // until the session ends
}

func (c *chat) isOnline(user string) bool { return len(c.users.Comets(user)) > 0 }

// sendMemberList tells a room's members on this comet who is there. The other comets tell theirs.
func (c *chat) sendMemberList(p seti.Presence) {
	room, name, _ := strings.Cut(p.User, "/")
	if c.rooms[room] == nil {
		c.rooms[room] = make(map[string]bool)
	}
	c.rooms[room][name] = true
	if !p.Present && !c.isOnline(p.User) {
		delete(c.rooms[room], name)
	}
	members := slices.Sorted(maps.Keys(c.rooms[room]))
	if len(members) == 0 {
		delete(c.rooms, room)
	}
	for _, member := range members {
		for _, session := range c.users.Sessions(room + "/" + member) {
			if err := session.Deliver("/members/"+room, members); err != nil {
				fmt.Fprintln(os.Stderr, "chat:", err)
			}
		}
	}
}

// line is what members of a room get.
type line struct {
	User  string `json:"user"`
	Chat  string `json:"chat"`
	Scope string `json:"scope,omitempty"`
}

// addSender puts the sender's name into a chat message. It rejects messages from outside the room.
func (c *chat) addSender(m *comet.Message) bool {
	if m.Forwarded {
		return true // the sender's comet has done so
	}
	var in struct{ Chat string }
	user, ok := c.nameInRoom(strings.TrimPrefix(m.Channel, "/chat/"), m.From)
	if !ok || !parseData(m, &in) {
		return false
	}
	data, err := bayeux.JSON(line{User: user, Chat: in.Chat})
	if err == nil {
		m.Set("data", data)
	}
	return err == nil
}

func (c *chat) nameInRoom(room string, s *comet.Session) (string, bool) {
	in, name, ok := strings.Cut(c.users.User(s), "/")
	return name, ok && in == room
}

// handlePrivateChat delivers a line to one member on any comet, and to the one who says it.
func (c *chat) handlePrivateChat(m *comet.Message) (any, error) {
	var in struct{ Room, Peer, Chat string }
	user, ok := "", false
	if parseData(m, &in) {
		user, ok = c.nameInRoom(in.Room, m.From)
	}
	if !ok {
		return refusal{"join first"}, nil
	}
	peer := in.Room + "/" + in.Peer
	if !c.isOnline(peer) {
		return refusal{"nobody here has that name"}, nil
	}
	return nil, c.users.Send("/chat/"+in.Room, line{user, in.Chat, "private"}, peer, in.Room+"/"+user)
}

// parseData reads the data of a message.
func parseData(m *comet.Message, into any) bool { return json.Unmarshal([]byte(m.Data), into) == nil }
