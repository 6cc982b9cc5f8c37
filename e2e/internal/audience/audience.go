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
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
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
	Pause    time.Duration // between two messages of a publisher, on average over the publishers
}

// Audience is a running application.
type Audience struct {
	t          *testing.T
	users      []*user
	publishers []*publisher
}

type user struct {
	*client.Client
	reader       delivery.Reader
	room         string
	isSubscribed atomic.Bool
	dials        atomic.Uint64

	mu     sync.Mutex
	breaks []error
}

// Start returns when all users have subscribed, and the publishers have begun.
func Start(t *testing.T, cfg Config) *Audience {
	a := &Audience{t: t}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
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
	for _, u := range a.users {
		testenv.Until(t, proc.Patience, u.reader.Name+" has subscribed", u.isSubscribed.Load)
	}
	for _, p := range a.publishers {
		var readers []*delivery.Reader
		for _, u := range a.users {
			if u.room == p.room {
				readers = append(readers, &u.reader)
			}
		}
		p.start(t, cfg.Pause/2+rand.N(cfg.Pause), readers)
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
	u := &user{room: roomName(n / 2 % cfg.Rooms)}
	u.reader.Name = fmt.Sprintf("user %d (%s in %s)", n, transport, u.room)
	u.reader.Story = func() string { return fmt.Sprint("; its breaks are ", u.listBreaks()) }
	u.reader.AllowAnyOrder() // The API's requests reach any comet.
	c := client.DefaultConfig(cfg.URL)
	c.Transports = []client.Transport{transport}
	c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		u.dials.Add(1)
		return cfg.Dial(ctx, network, address)
	}
	c.Proxy = nil
	c.HandshakeExt = func() bayeux.RawJSON { return bayeux.RawJSON("{}").With("token", bayeux.String(token)) }
	c.OnHandshake = func(client.Reply) {
		u.reader.BeginSession()
		u.isSubscribed.Store(u.Subscribe(t.Context(), u.room) == nil)
	}
	c.OnMessage = func(m *bayeux.Message) { u.reader.Hear([]byte(m.Data)) }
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

func (u *user) listBreaks() []error {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Clone(u.breaks)
}
