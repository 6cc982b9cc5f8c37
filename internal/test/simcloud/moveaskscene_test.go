package simcloud_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// askScene is a moveScene whose comets verify tokens and ask a backend about subscriptions, so that a test can make moves slow.
// It begins with one comet, which therefore gets all sessions.
type askScene struct {
	*moveScene
	old      *simcloud.Comet
	backend  *slowBackend
	pollers  []*poller
	users    int
	stopping sync.WaitGroup
}

const (
	// stuckChannel is a channel about which the backend can be made to give no response.
	stuckChannel = "/teams/stuck"
	burstChannel = "/burst"
	askRules     = `rules:
  - {channel: /teams/*, ask: [subscribe], who: authenticated}
  - {channel: /*, allow: [subscribe, publish], who: authenticated}
`
)

// slowBackend allows everything after its latency.
type slowBackend struct {
	latency atomic.Int64
	isStuck atomic.Bool
	stuck   atomic.Int64               // This many questions hang now.
	pool    atomic.Pointer[workerPool] // If this is nil, all questions are decided at the same time.
}

// workerPool decides questions in order, and also those whose comet has stopped waiting.
type workerPool struct {
	mu     sync.Mutex
	freeAt []time.Time
}

// schedule returns how long it takes until a question is decided.
func (p *workerPool) schedule(work time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	total := max(time.Until(p.freeAt[0]), 0) + work
	p.freeAt = append(p.freeAt[1:], time.Now().Add(total))
	return total
}

func (b *slowBackend) setWorkers(n int) { b.pool.Store(&workerPool{freeAt: make([]time.Time, n)}) }

func (b *slowBackend) setLatency(d time.Duration) { b.latency.Store(int64(d)) }

func (b *slowBackend) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	question, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	latency := time.Duration(b.latency.Load())
	if pool := b.pool.Load(); pool != nil {
		latency = pool.schedule(latency)
	}
	if b.isStuck.Load() && strings.Contains(string(question), stuckChannel) {
		latency = time.Hour
		b.stuck.Add(1)
		defer b.stuck.Add(-1)
	}
	select {
	case <-time.After(latency):
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"allow":true}`))}, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// newAskScene starts the old comet and a balancer. The options apply to all comets.
func newAskScene(c *simcloud.Cloud, options ...func(*simcloud.CometConfig)) *askScene {
	s := &askScene{moveScene: &moveScene{Cloud: c, firstSessions: map[*simcloud.Client]string{}}, backend: new(slowBackend)}
	keyFile := s.writeFile("key", presentKey)
	rulesFile := s.writeFile("rules.yaml", askRules)
	withBackend := func(cfg *simcloud.CometConfig) {
		cfg.Node = func(n *node.Config) {
			n.Access = new(access.DefaultConfig())
			n.Access.SecretFile = keyFile
			n.Access.RulesFile = rulesFile
			n.Backend = backend.Config{URL: "https://app.example", Secret: "whsec_" + strings.Repeat("A", 32), Transport: s.backend}
		}
	}
	s.options = append([]func(*simcloud.CometConfig){withBackend, simcloud.Durable(durableChannel)}, options...)
	s.old = s.addComet()
	c.AddBalancer()
	c.Cleanup(s.stopping.Wait)
	return s
}

func (s *askScene) writeFile(name, text string) string {
	path := filepath.Join(s.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.Fatal(err)
	}
	return path
}

func (s *askScene) addComet() *simcloud.Comet { return s.AddComets(1, s.options...)[0] }

// newLogin returns the ext of a handshake. Each has another user, because the comets limit the questions about one user.
func (s *askScene) newLogin() bayeux.RawJSON {
	s.users++
	claims := jwt.MapClaims{"sub": fmt.Sprint("user-", s.users), "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(presentKey))
	if err != nil {
		s.Fatal(err)
	}
	return `{"token":` + bayeux.String(token) + `}`
}

// teamChannels returns n channels about which the backend is asked.
func teamChannels(n int) (channels []string) {
	for i := range n {
		channels = append(channels, fmt.Sprint("/teams/", i))
	}
	return channels
}

// feedPlain has a comet publish on plainChannel alone.
func (s *askScene) feedPlain(pause time.Duration, k *simcloud.Comet) *feed {
	s.pause.Store(int64(pause))
	s.startFeed(k, plainChannel)
	return s.feeds[len(s.feeds)-1]
}

// burst publishes about so many bytes at once on burstChannel, as a feed that has ended.
func (s *askScene) burst(k *simcloud.Comet, bytes int) *feed {
	const messageSize = 32 << 10
	f := &feed{name: fmt.Sprint("burst#", len(s.feeds)), channel: burstChannel, comet: k, stop: func() {}}
	for range bytes / messageSize {
		f.last++
		text := fmt.Sprint(f.name, " ", f.last, " ", strings.Repeat("x", messageSize))
		parsed, _ := bayeux.Parse(fmt.Appendf(nil, `{"channel":%q,"data":%q}`, f.channel, text))
		if _, err := k.Server.Publish(s.Context(), &parsed[0], ""); err != nil {
			s.Fatal(err)
		}
	}
	return f
}

// occasion is a reason for which sessions leave the old comet.
type occasion string

const (
	onStop        occasion = "stop"
	onDrain       occasion = "drain"
	onRebalancing occasion = "rebalancing"
)

func forStopAndDrain(t *testing.T, test func(*simcloud.Cloud, occasion)) {
	t.Parallel()
	for _, why := range []occasion{onStop, onDrain} {
		t.Run(string(why), func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) { test(c, why) })
		})
	}
}

// beginMoves makes sessions leave the old comet, and does not wait for them.
func (s *askScene) beginMoves(why occasion) {
	s.Note("the %s begins", why)
	switch why {
	case onStop:
		s.stopping.Go(s.old.Stop)
	case onDrain:
		s.beginDrain(s.old)
	case onRebalancing:
		rebalance(s.Cloud, s.Balancers[0])
	}
}

// awaitMoves waits for the end of what beginMoves has begun, and of all stops.
func (s *askScene) awaitMoves(why occasion) {
	s.Helper()
	s.stopping.Wait()
	switch why {
	case onStop:
	case onDrain:
		s.Until("the drained comet is empty", func() bool { return s.old.Server.Sessions() == 0 })
	case onRebalancing:
		rebalanced(s.Cloud, s.Balancers[0])
	}
}

// finishPollers stops the feeds and the pollers, each of which then fetches what is still queued for it.
func (s *askScene) finishPollers() {
	s.stopFeeds(s.Comets...)
	time.Sleep(time.Second)
	var finishing sync.WaitGroup
	for _, p := range s.pollers {
		finishing.Go(func() {
			p.stop()
			p.pollUntilEmpty()
		})
	}
	finishing.Wait()
}

// expectPollersContinued finishes the pollers, and fails the test unless each has its first session and all messages.
func (s *askScene) expectPollersContinued() {
	s.Helper()
	s.finishPollers()
	for _, p := range s.pollers {
		p.expectContinued(s.feeds...)
	}
}
