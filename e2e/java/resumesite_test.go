//go:build e2e

package java

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	tokenSecret     = "a secret for the tokens of these tests only"
	durableChannels = "/orders/*"
	durableRules    = `rules:
  - {channel: /orders/*, allow: [subscribe, publish], who: authenticated, sender: true}
  - {channel: /plain/*, allow: [subscribe], who: authenticated}
`
)

// durableSite is a store, and a comet at which a backend publishes numbered messages. Clients need a token.
type durableSite struct {
	*cloud.Cloud
	t     *testing.T
	store string
	flags []string // of each comet
	comet *cloud.Comet

	mu        sync.Mutex
	published []publication
}

type publication struct {
	channel  string
	number   int
	position uint64
}

// String is how a reader's message appears in [toldTo].
func (p publication) String() string { return fmt.Sprint(p.channel, " ", p.number, " at ", p.position) }

func newDurableSite(t *testing.T) *durableSite {
	s := &durableSite{Cloud: cloud.New(t), t: t}
	addr := testenv.Addr(t)
	s.APIToken, s.store = strings.Repeat("t", 40), "nats://"+addr
	proc.Start(t, proc.Spec{
		Name: "store", Path: proc.Program(t, "comet"), Env: s.Env(), Args: []string{"store", "--listen", addr, "--store-dir", t.TempDir()},
	})
	s.flags = []string{
		"--durable-channels", durableChannels, "--store", s.store, "--rules-file", s.File("rules.yaml", durableRules),
		"--jwt-secret-file", s.File("secret", tokenSecret), "--jwt-leeway", "1s",
	}
	s.comet = s.Comet("publishing", s.flags...)
	return s
}

func (s *durableSite) runOnStore(args ...string) {
	cmd := exec.CommandContext(s.t.Context(), proc.Program(s.t, "comet"), args...)
	cmd.Env = s.Env()
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

// openClients opens one client for each transport, with and without acknowledgements.
func (s *durableSite) openClients(h peer.JavaHost, url string, tokenLifetime time.Duration) (all []*peer.Client) {
	for _, transport := range []string{peer.WebSocket, peer.LongPolling} {
		for _, ack := range []bool{false, true} {
			c := h.Open(s.t, peer.JavaOptions{URL: url, Transport: transport, Ack: ack, Secret: tokenSecret, TokenLifetime: tokenLifetime})
			s.t.Cleanup(func() {
				hasFallenBack := func(e peer.Event) bool { return e.Event == "handshake" && e.OK && e.Transport != transport }
				if c.Count(hasFallenBack) > 0 {
					s.t.Errorf("%s has used another transport", c.Name)
				}
			})
			all = append(all, c)
		}
	}
	return all
}

// publish publishes the next number. It repeats the request with its key until the message is confirmed.
func (s *durableSite) publish(channel string) publication {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := publication{channel: channel, number: len(s.published) + 1}
	pace, end := time.Tick(100*time.Millisecond), time.Now().Add(proc.Patience)
	for err := s.post(&p); err != nil; err = s.post(&p) {
		if now := <-pace; now.After(end) {
			s.t.Errorf("publish %d: %v", p.number, err)
			break
		}
	}
	s.published = append(s.published, p)
	return p
}

func (s *durableSite) post(p *publication) error {
	body := fmt.Sprintf(`{"channel":%q,"data":%d}`, p.channel, p.number)
	req, err := http.NewRequest(http.MethodPost, "http://"+s.comet.Listen+"/halley/v1/publish", strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+s.APIToken)
	if bayeux.Covers(durableChannels, p.channel) {
		req.Header.Set("Idempotency-Key", fmt.Sprint(p.number))
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	var confirmation struct{ Position uint64 }
	if res.StatusCode != http.StatusOK || json.Unmarshal(text, &confirmation) != nil {
		return fmt.Errorf("%s: %s", res.Status, text)
	}
	p.position = confirmation.Position
	return nil
}

// flow publishes twenty messages a second, on two channels by turns.
func (s *durableSite) flow() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		pace := time.Tick(50 * time.Millisecond)
		for i := 0; ctx.Err() == nil; i++ {
			s.publish([]string{"/orders/eu", "/orders/us"}[i%2])
			<-pace
		}
	})
	stop = func() { cancel(); running.Wait() }
	s.t.Cleanup(stop)
	return stop
}

// owedTo returns all that was published for a subscription.
func (s *durableSite) owedTo(subscription string) (owed []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.published {
		if bayeux.Covers(subscription, p.channel) {
			owed = append(owed, p.String())
		}
	}
	return owed
}

// readAll gives each client a reader, and waits until the comet has confirmed it.
func readAll(all []*peer.Client, subscription string, r peer.Reading) {
	for _, c := range all {
		mark := c.Mark()
		c.Read(subscription, r)
		c.Subscribed(proc.Patience, mark, subscription)
	}
}

// toldTo returns the calls of a reader.
func toldTo(c *peer.Client, subscription string) (told []string) {
	for _, e := range c.All() {
		switch {
		case e.Subscription != subscription:
		case e.Event == "message":
			told = append(told, fmt.Sprintf("%s %s at %d", e.Channel, e.Data, e.Position))
		case e.Event == "gap", e.Event == "refused":
			told = append(told, e.Event+" "+e.Error)
		}
	}
	return told
}

// mustBeTold waits until each client's reader has got the last of these calls, and demands that it has got exactly these.
func mustBeTold(t *testing.T, all []*peer.Client, subscription string, want ...string) {
	t.Helper()
	for _, c := range all {
		awaitTold(t, c, subscription, want[len(want)-1])
		if got := toldTo(c, subscription); !slices.Equal(got, want) {
			t.Errorf("the reader of %s at %s got\n%q, want\n%q", subscription, c.Name, got, want)
		}
	}
}

func awaitTold(t *testing.T, c *peer.Client, subscription, call string) {
	t.Helper()
	proc.Until(t, proc.Patience, fmt.Sprintf("the reader of %s at %s gets %q", subscription, c.Name, call), func() error {
		if events := c.All(); !slices.Contains(toldTo(c, subscription), call) {
			return fmt.Errorf("the client's last events: %+v", events[max(0, len(events)-5):])
		}
		return nil
	})
}
