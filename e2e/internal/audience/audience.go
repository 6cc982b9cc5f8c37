//go:build e2e

// Package audience plays the users and the backend of an application during a deployment, and judges what they notice.
//
// The users log in with tokens, share one address, and do not acknowledge messages. Half of them use each transport. Each
// room has three publishers: one on each transport, and one that uses the HTTP API.
//
// Each client and each publisher has goroutines until the test ends. All locks are leaves.
package audience

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// The comets need these as their rules-file and jwt-secret-file.
const (
	Rules     = "rules: [{channel: /rooms/*, allow: [publish], who: authenticated}, {channel: /rooms/*, ask: [subscribe], who: authenticated}]"
	JWTSecret = "the secret with which the audience signs its tokens"
)

// ServeBackend allows each subscribe after 100 ms, until the test ends. It returns the comets' backend-url.
func ServeBackend(t *testing.T, l net.Listener) string {
	server := &http.Server{ReadHeaderTimeout: proc.Patience, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(100 * time.Millisecond)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"allow":true}`)
	})}
	go func() { _ = server.Serve(l) }() // It ends with Close.
	t.Cleanup(func() { server.Close() })
	return "http://" + l.Addr().String() + "/halley"
}

// Config says where an audience connects, and how large it is.
type Config struct {
	URL      string // the Bayeux endpoint
	APIToken string
	Dial     func(ctx context.Context, network, address string) (net.Conn, error)
	Clients  int // at least two for each room
	Rooms    int
	Pause    time.Duration // between two messages of a publisher, on average
}

// Audience is a running application.
type Audience struct {
	t          *testing.T
	users      []*user
	publishers []*publisher
	publishing sync.WaitGroup
	isOver     atomic.Bool
}

type user struct {
	*client.Client
	room         string
	isSubscribed atomic.Bool
	dials        atomic.Uint64

	mu     sync.Mutex
	heard  map[bayeux.RawJSON]int
	breaks []error
}

// Start returns when all users have subscribed, and the publishers have begun.
func Start(t *testing.T, cfg Config) *Audience {
	a := &Audience{t: t}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	t.Cleanup(a.stopPublishing)
	for i := range cfg.Clients {
		transport := []client.Transport{client.WebSocket, client.LongPolling}[i%2]
		u := newUser(t, cfg, i, transport)
		a.users = append(a.users, u)
		running.Go(func() {
			if err := u.Run(t.Context()); err != nil {
				t.Errorf("user %d has given up: %v", i, err)
			}
		})
		if i < 2*cfg.Rooms {
			p := &publisher{way: string(transport), room: u.room, publish: u.Publish}
			if transport == client.WebSocket {
				p.socket = u
			}
			a.publishers = append(a.publishers, p)
		}
	}
	for room := range cfg.Rooms {
		a.publishers = append(a.publishers, &publisher{way: "api", room: roomName(room), publish: publishThroughAPI(cfg)})
	}
	a.awaitAll("all users have subscribed", func(u *user) error {
		if !u.isSubscribed.Load() {
			return fmt.Errorf("%q has not", u.ClientID())
		}
		return nil
	})
	for _, p := range a.publishers {
		a.publishing.Go(func() { p.run(t.Context(), cfg.Pause, &a.isOver) })
	}
	return a
}

func roomName(n int) string { return fmt.Sprint("/rooms/", n) }

func newUser(t *testing.T, cfg Config, n int, transport client.Transport) *user {
	claims := jwt.MapClaims{"sub": fmt.Sprint("user-", n), "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(JWTSecret))
	if err != nil {
		t.Fatal(err)
	}
	u := &user{room: roomName(n / 2 % cfg.Rooms), heard: map[bayeux.RawJSON]int{}}
	c := client.DefaultConfig(cfg.URL)
	c.Transports = []client.Transport{transport}
	c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		u.dials.Add(1)
		return cfg.Dial(ctx, network, address)
	}
	c.Proxy = nil
	c.HandshakeExt = func() bayeux.RawJSON { return bayeux.RawJSON("{}").With("token", bayeux.String(token)) }
	c.OnHandshake = func(client.Reply) { u.isSubscribed.Store(u.Subscribe(t.Context(), u.room) == nil) }
	c.OnMessage = func(m *bayeux.Message) {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.heard[m.Data]++
	}
	c.OnRetry = func(err error) {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.breaks = append(u.breaks, fmt.Errorf("%s at %s: %w", transport, time.Now().Format(time.StampMilli), err))
	}
	if u.Client, err = client.New(c); err != nil {
		t.Fatal(err)
	}
	return u
}

func (a *Audience) awaitAll(what string, check func(*user) error) {
	a.t.Helper()
	proc.Until(a.t, proc.Patience, what, func() error {
		for _, u := range a.users {
			if err := check(u); err != nil {
				return err
			}
		}
		return nil
	})
}

func (a *Audience) stopPublishing() {
	a.isOver.Store(true)
	a.publishing.Wait()
}
