package peer

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

const webappRoom = "/chat/room"

// WebappBrowser is Chromium with users of testdata/webapp. They have one address, and each has their own cookies.
type WebappBrowser struct{ host *Host }

// StartWebappBrowser starts one that trusts the servers with these certificates, which are files.
func StartWebappBrowser(tb testing.TB, certificates ...string) *WebappBrowser {
	tb.Helper()
	h := newHost(tb)
	h.Process = browse(tb, "webapp.mjs", h.line, Trusting(tb, certificates...)...)
	return &WebappBrowser{h}
}

// User is somebody on the chat page.
type User struct {
	Name      string
	Transport string
	// Server is the name of the server that has the login.
	Server string
	tb     testing.TB
	tab    *Client
}

// LogIn brings a new user to the site at an origin, until the end of the test.
func (b *WebappBrowser) LogIn(tb testing.TB, origin, transport string) *User {
	tb.Helper()
	b.host.mu.Lock()
	name := fmt.Sprintf("user-%d-%s", len(b.host.tabs)+1, transport)
	u := &User{Name: name, Transport: transport, tb: tb, tab: &Client{Name: name, tb: tb, send: b.host.Send}}
	b.host.tabs[name] = u.tab
	b.host.mu.Unlock()
	tb.Cleanup(func() { u.runCommand(map[string]any{"cmd": "close"}) })
	u.LogIn(origin)
	return u
}

// LogInAtBoth brings new users until two servers each have one of each transport.
func (b *WebappBrowser) LogInAtBoth(tb testing.TB, origin string) (all Users) {
	tb.Helper()
	const most = 25 // if a coin chose the server, one run in 16 million would need more
	for _, transport := range []string{LongPolling, WebSocket} {
		users := Users{b.LogIn(tb, origin, transport)}
		for len(users.At(users[0].Server)) == len(users) {
			if len(users) == most {
				tb.Fatalf("all %d users are at %s", most, users[0].Server)
			}
			users = append(users, b.LogIn(tb, origin, transport))
		}
		all = append(all, users...)
	}
	return all
}

func (u *User) runCommand(command map[string]any) json.RawMessage {
	u.tb.Helper()
	mark := u.tab.Mark()
	command["tab"], command["transport"] = u.Name, u.Transport
	u.tab.tell(command)
	e := u.tab.await(u.tb, 2*proc.Patience, mark, fmt.Sprint(command, " is done"), func(e Event) bool { return e.Event == "done" })
	if !e.OK {
		u.tb.Fatalf("%v: %s", command, e.Error)
	}
	return e.Data
}

// LogIn fills in the login form, and waits until the user is in the chat.
func (u *User) LogIn(origin string) {
	u.tb.Helper()
	u.enterChat(map[string]any{"cmd": "login", "url": origin + "/app/", "data": u.Name})
	u.Server = u.fetch("whoami", 0, u.Name)
}

// LoadChat loads the chat page anew, and waits until the user is in the chat.
func (u *User) LoadChat(origin string) {
	u.tb.Helper()
	u.enterChat(map[string]any{"cmd": "visit", "url": origin + "/app/chat"})
}

func (u *User) enterChat(command map[string]any) {
	u.tb.Helper()
	mark := u.tab.Mark()
	u.runCommand(command)
	if e := u.tab.Subscribed(proc.Patience, mark, webappRoom); e.Transport != u.Transport {
		u.tb.Fatalf("%s is connected by %s", u.Name, e.Transport)
	}
}

// Upload posts so many bytes, which must all arrive.
func (u *User) Upload(size int) {
	u.tb.Helper()
	u.fetch("upload", size, strconv.Itoa(size))
}

// RequestSlowly requests /slow, with a body if size is not 0. The server must respond to this user in the end.
func (u *User) RequestSlowly(size int) {
	u.tb.Helper()
	u.fetch("slow", size, u.Name)
}

// WithholdCookies removes cookies from the user's browser, as if its next requests were outside their scope.
func (u *User) WithholdCookies(names ...string) {
	u.tb.Helper()
	for _, name := range names {
		u.runCommand(map[string]any{"cmd": "withhold", "data": name})
	}
}

// fetch requires an answer, and returns the server that gave it.
func (u *User) fetch(path string, size int, want string) (server string) {
	u.tb.Helper()
	var answer struct {
		Status       int
		Server, Body string
	}
	err := json.Unmarshal(u.runCommand(map[string]any{"cmd": "fetch", "url": path, "size": size}), &answer)
	if err != nil || answer.Status != http.StatusOK || answer.Body != want {
		u.tb.Fatalf("%s of %s asked for %s, and got %+v, %v; want %s", u.Name, u.Server, path, answer, err, want)
	}
	return answer.Server
}

// ClientID is that of the user's latest Bayeux session.
func (u *User) ClientID() string {
	for _, e := range slices.Backward(u.tab.All()) {
		if e.Event == "handshake" && e.OK {
			return e.ClientID
		}
	}
	return ""
}

// Users are in one chat.
type Users []*User

// At returns those whose login is at a server.
func (users Users) At(server string) Users {
	return slices.DeleteFunc(slices.Clone(users), func(u *User) bool { return u.Server != server })
}

// Over returns those who use a transport.
func (users Users) Over(transport string) Users {
	return slices.DeleteFunc(slices.Clone(users), func(u *User) bool { return u.Transport != transport })
}

// Say has each user say a text once.
func (users Users) Say(text string) {
	for _, u := range users {
		u.tb.Helper()
		u.runCommand(map[string]any{"cmd": "say", "data": u.Name + ": " + text})
	}
}

// Hear waits until each user has heard a text from each.
func (users Users) Hear(text string) {
	users[0].tb.Helper()
	proc.Until(users[0].tb, proc.Patience, "all hear "+text, func() error { return users.findUnheard(text) })
}

// RepeatUntilHeard is for times when messages may be lost, because a client reconnects or servers are still linking.
func (users Users) RepeatUntilHeard(text string) {
	users[0].tb.Helper()
	looks := 0
	proc.Until(users[0].tb, proc.Patience, "all hear "+text, func() error {
		looks++
		if looks%25 == 1 {
			users.Say(text)
		}
		return users.findUnheard(text)
	})
}

func (users Users) findUnheard(text string) error {
	for _, listener := range users {
		for _, speaker := range users {
			if listener.tab.Copies(webappRoom, strconv.Quote(speaker.Name+": "+text)) == 0 {
				return fmt.Errorf("%s of %s does not hear %s of %s", listener.Name, listener.Server, speaker.Name, speaker.Server)
			}
		}
	}
	return nil
}

// Watch returns a check that the users are still logged in, and have since had none of these events: "handshake",
// "broken" (a failed connect), "http-error" (a status from 400 on).
func (users Users) Watch(unwanted ...string) (check func()) {
	var marks []int
	for _, u := range users {
		marks = append(marks, u.tab.Mark())
	}
	return func() {
		for i, u := range users {
			u.tb.Helper()
			u.fetch("whoami", 0, u.Name)
			if e, ok := u.tab.since(marks[i], func(e Event) bool { return slices.Contains(unwanted, e.Event) }); ok {
				u.tb.Fatalf("%s of %s has noticed: %s %s %s", u.Name, u.Server, e.Event, e.Error, e.URL)
			}
		}
	}
}
