//go:build e2e

package resume

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// listener is a client of connect in Node, with a network of its own. It subscribes to the plain channel /stream.
type listener struct {
	Script     string   `json:"script"`
	URL        string   `json:"url"`
	Transports []string `json:"transports"`

	name    string
	network *cut.Proxy

	mu       sync.Mutex
	sessions int
	numbers  []int
}

// startListeners starts so many listeners of each kind, and waits until they have subscribed at an address.
func startListeners(t *testing.T, addr string, each int) (all []*listener) {
	peer.Need(t, "node9")
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	for _, script := range distinctScripts(t, root) {
		for _, transports := range slices.Repeat([][]string{{peer.WebSocket}, {peer.LongPolling}, {peer.WebSocket, peer.LongPolling}}, each) {
			l := &listener{Script: filepath.Join(root, script), Transports: transports, network: cut.New(t, addr)}
			l.URL, l.name = "http://"+l.network.Addr()+cloud.Path, fmt.Sprintf("listener %d (%s over %s)", len(all), script, transports)
			l.start(t, root)
			all = append(all, l)
		}
	}
	for _, l := range all {
		l.awaitSessions(t, 1)
	}
	return all
}

// distinctScripts returns today's client, and each released one that differs from it.
func distinctScripts(t *testing.T, root string) (scripts []string) {
	seen := map[string]bool{}
	for _, script := range []string{
		"comet/js/halley.js", "testdata/released/halley-0.6.0.js", "testdata/released/halley-0.5.0.js", "testdata/released/halley-0.4.0.js",
	} {
		text, err := os.ReadFile(filepath.Join(root, script))
		if err != nil {
			t.Fatal(err)
		}
		if !seen[string(text)] {
			scripts = append(scripts, script)
		}
		seen[string(text)] = true
	}
	return scripts
}

// start gives the listener a process of its own. In a shared one, the messages of other listeners could keep the event
// loop busy until this one takes its connection for dead.
func (l *listener) start(t *testing.T, root string) {
	options, err := json.Marshal(l)
	if err != nil {
		t.Fatal(err)
	}
	script := filepath.Join(root, "testdata/clients/resume/stream.js")
	proc.Start(t, proc.Spec{Name: l.name, Path: "node", Args: []string{script, string(options)}, OnLine: l.note})
}

func (l *listener) note(event string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n, err := strconv.Atoi(event); err == nil {
		l.numbers = append(l.numbers, n)
	} else {
		l.sessions++
	}
}

func (l *listener) progress() (sessions int, numbers []int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sessions, l.numbers
}

func (l *listener) awaitSessions(t *testing.T, want int) {
	t.Helper()
	proc.Until(t, proc.Patience, fmt.Sprintf("%s has subscribed in %d sessions", l.name, want), func() error {
		if sessions, _ := l.progress(); sessions < want {
			return fmt.Errorf("it has had %d", sessions)
		}
		return nil
	})
}

// awaitNumbers demands the numbers from 1 to last, each once and in order.
func (l *listener) awaitNumbers(t *testing.T, last int) {
	t.Helper()
	proc.Until(t, proc.Patience, fmt.Sprintf("%s has %d messages", l.name, last), func() error {
		sessions, numbers := l.progress()
		for i, n := range numbers {
			if n != i+1 {
				t.Fatalf("%s got %d where %d was due, and has had %d sessions", l.name, n, i+1, sessions)
			}
		}
		if len(numbers) < last {
			return fmt.Errorf("it has %d, after %d sessions", len(numbers), sessions)
		}
		return nil
	})
}

// stream publishes rising numbers on /stream.
type stream struct {
	t      *testing.T
	client *wire.Client
	last   int
}

func newStream(t *testing.T, url string) *stream {
	s := &stream{t: t, client: wire.New(t, url)}
	s.client.MustHandshake()
	s.client.Listen()
	return s
}

func (s *stream) publish(count int) {
	messages := make([]string, count)
	for i := range messages {
		s.last++
		messages[i] = fmt.Sprintf(`{"channel":"/stream","clientId":%q,"data":%d}`, s.client.ClientID, s.last)
	}
	if _, err := s.client.Post(s.t.Context(), "["+strings.Join(messages, ",")+"]"); err != nil {
		s.t.Errorf("publishing up to %d: %v", s.last, err)
	}
}

// flow publishes about a hundred messages a second until it is stopped.
func (s *stream) flow() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for pace := time.Tick(30 * time.Millisecond); ctx.Err() == nil; <-pace {
			s.publish(3)
		}
	})
	stop = func() { cancel(); running.Wait() }
	s.t.Cleanup(stop)
	return stop
}
