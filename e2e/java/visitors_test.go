//go:build e2e

package java

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// note is what a visitor says in the chat, and to the user To.
type note struct {
	User    string `json:"user"`
	Session string `json:"session"`
	To      string `json:"to"`
	N       int64  `json:"n"`
}

// stream is what one session gets from another.
type stream struct{ channel, user, from, at string }

// isAtComet goes by the clientId, in which only comets use capital letters.
func isAtComet(session string) bool { return session != strings.ToLower(session) }

// visitor is a user behind the balancer. Again and again it chats, and has its server change objects, tell another
// user, and fetch a ticket from the primary.
type visitor struct {
	name, to string
	socket   bool
	stop     func() // it falls silent, and keeps its session

	mu        sync.Mutex
	session   string
	sent      int64
	confirmed map[int64]bool
	streams   map[stream][]int64
	latest    map[[2]string]int64 // by channel and user
	tickets   []int64
	troubles  []string // They help to explain a gap.
}

func (f *fleet) addVisitor() {
	i := len(f.visitors)
	v := &visitor{
		name: fmt.Sprint("visitor-", i), to: fmt.Sprint("visitor-", i/2), socket: i%3 > 0,
		confirmed: map[int64]bool{}, streams: map[stream][]int64{}, latest: map[[2]string]int64{},
	}
	f.visitors = append(f.visitors, v)
	ctx := f.t.Context()
	cfg := client.DefaultConfig(f.balancer.URL())
	cfg.Dial = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 77, byte(1+i))}}).DialContext
	if !v.socket {
		cfg.Transports = []client.Transport{client.LongPolling}
	}
	var c *client.Client
	cfg.OnMessage = v.receive
	cfg.OnBreak = func(err error) { v.noteTrouble("the connection", err) }
	cfg.OnHandshake = func(client.Reply) {
		v.mu.Lock()
		v.session = c.ClientID()
		v.mu.Unlock()
		// If these fail, the session is lost or flows says so.
		v.noteTrouble("the subscribe", c.Subscribe(ctx, "/chat/room"))
		v.noteTrouble("the login", c.Publish(ctx, "/service/login", must(bayeux.JSON(note{User: v.name}))))
	}
	c = must(client.New(cfg))
	var running, talking sync.WaitGroup
	quiet := make(chan struct{})
	running.Go(func() { c.Run(ctx) })
	talking.Go(func() {
		for {
			select {
			case <-quiet:
				return
			case <-time.After(100 * time.Millisecond):
				v.talk(ctx, c)
			}
		}
	})
	v.stop = sync.OnceFunc(func() { close(quiet); talking.Wait() })
	f.t.Cleanup(func() { v.stop(); running.Wait() })
}

func (v *visitor) talk(ctx context.Context, c *client.Client) {
	v.mu.Lock()
	v.sent++
	n := note{User: v.name, Session: c.ClientID(), To: v.to, N: v.sent}
	v.mu.Unlock()
	data := must(bayeux.JSON(n))
	err := c.Publish(ctx, "/chat/room", data)
	if err == nil && c.ClientID() == n.Session {
		v.mu.Lock()
		v.confirmed[n.N] = true
		v.mu.Unlock()
	}
	v.noteTrouble(fmt.Sprint("chat message ", n.N), err)
	v.noteTrouble(fmt.Sprint("service call ", n.N), c.Publish(ctx, "/service/work", data))
}

func (v *visitor) noteTrouble(what string, err error) {
	if err == nil || errors.Is(err, client.ErrNoSession) {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.troubles = append(v.troubles, fmt.Sprintf("%s %s: %v", time.Now().Format("15:04:05.000"), what, err))
}

// checkChat returns an error if the visitor's session at a comet has got the chat out of order, or lacks a message that
// a comet has confirmed between two others. The manual promises no more: a Java server loses messages when a client
// without acknowledgements reconnects, and so does a link to one when it begins a new session.
func (v *visitor) checkChat(confirmed map[string]map[int64]bool) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	for s, got := range v.streams {
		if s.channel != "/chat/room" || !isAtComet(s.at) {
			continue
		}
		for i := 1; i < len(got); i++ {
			isLost := false
			for n := got[i-1] + 1; n < got[i]; n++ {
				isLost = isLost || confirmed[s.user][n]
			}
			if (isLost && isAtComet(s.from)) || got[i] < got[i-1] {
				return fmt.Errorf("its session %s has got %d after %d from %s; its troubles: %q", s.at, got[i], got[i-1], s.user, v.troubles)
			}
		}
	}
	return nil
}

func (v *visitor) receive(m *bayeux.Message) {
	var got struct {
		note
		Result int64
	}
	json.Unmarshal([]byte(m.Data), &got)
	v.mu.Lock()
	defer v.mu.Unlock()
	if got.Result > 0 {
		v.tickets = append(v.tickets, got.Result)
	} else if got.N > 0 {
		s := stream{m.Channel, got.User, got.Session, v.session}
		v.streams[s] = append(v.streams[s], got.N)
		v.latest[[2]string{m.Channel, got.User}] = got.N
	}
}

// look reads a visitor's state.
func look[T any](v *visitor, read func() T) T {
	v.mu.Lock()
	defer v.mu.Unlock()
	return read()
}

// invite adds visitors until each server has worked for two. The balancer chooses the server.
func (f *fleet) invite() {
	f.t.Helper()
	for _, address := range f.addresses {
		f.balancer.Takes("http://" + address)
	}
	for _, s := range f.running() {
		for {
			var got view
			if s.do(command{Do: "view"}, &got); len(got.Names[s.url]) >= len(f.want.Names[s.url])+2 {
				break
			}
			if len(f.visitors) == 250 {
				f.t.Fatalf("the balancer sends nobody to %s", s.Name)
			}
			f.addVisitor()
			v := f.visitors[len(f.visitors)-1]
			proc.Until(f.t, proc.Patience, v.name+" has a ticket", func() error {
				if look(v, func() int { return len(v.tickets) }) == 0 {
					return errNone
				}
				return nil
			})
		}
	}
}

// flows waits until each visitor has a new ticket, and has heard something new from all who talk to it.
func (f *fleet) flows() {
	f.t.Helper()
	sent := map[*visitor]int64{}
	tickets := map[*visitor]int{}
	for _, v := range f.visitors {
		sent[v], tickets[v] = look(v, func() int64 { return v.sent }), look(v, func() int { return len(v.tickets) })
	}
	for _, v := range f.visitors {
		proc.Until(f.t, proc.Patience, v.name+" is served", func() error {
			v.mu.Lock()
			defer v.mu.Unlock()
			for from, n := range sent {
				if v.latest[[2]string{"/chat/room", from.name}] <= n {
					return fmt.Errorf("no chat from %s", from.name)
				}
				if from.to == v.name && v.latest[[2]string{"/private", from.name}] <= n {
					return fmt.Errorf("no private message from %s", from.name)
				}
			}
			if len(v.tickets) == tickets[v] {
				return fmt.Errorf("no new ticket after %d", tickets[v])
			}
			return nil
		})
	}
}

// dismiss ends the load. Then all servers have the same objects and users, and no ticket or message has come twice.
// Between two sessions at comets, the chat has no gap and is in order; only a WebSocket shows that.
func (f *fleet) dismiss() {
	f.t.Helper()
	var users []string
	confirmed := map[string]map[int64]bool{}
	for _, v := range f.visitors {
		v.stop()
		users, confirmed[v.name] = append(users, v.name), v.confirmed
	}
	slices.Sort(users)
	f.agree()
	proc.Until(f.t, proc.Patience, "all servers have the same objects and users", func() error {
		var views [4]view
		for i, s := range f.servers {
			var known []string
			s.do(command{Do: "users"}, &known)
			s.do(command{Do: "view"}, &views[i])
			if slices.Sort(known); !slices.Equal(known, users) || !reflect.DeepEqual(views[i], views[0]) {
				return fmt.Errorf("%s has %v and\n%v, not\n%v", s.Name, known, views[i], views[0])
			}
		}
		return nil
	})

	tickets, messages := map[int64]bool{}, 0
	for _, v := range f.visitors {
		for _, ticket := range look(v, func() []int64 { return slices.Clone(v.tickets) }) {
			if tickets[ticket] {
				f.t.Errorf("ticket %d was given twice", ticket)
			}
			tickets[ticket] = true
		}
		for s, got := range look(v, func() map[stream][]int64 { return maps.Clone(v.streams) }) {
			messages += len(got)
			if len(slices.Compact(slices.Sorted(slices.Values(got)))) < len(got) {
				f.t.Errorf("%s has got a message twice on %s: %v", v.name, s.channel, got)
			}
		}
		if err := v.checkChat(confirmed); v.socket && err != nil {
			f.t.Errorf("%s: %v", v.name, err)
		}
	}
	f.t.Logf("%d visitors have got %d messages and %d tickets", len(f.visitors), messages, len(tickets))
}
