//go:build e2e

package resume

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// listener is a client of connect in Node, with a network of its own. It subscribes to the plain channel /stream.
type listener struct {
	Script     string   `json:"script"`
	URL        string   `json:"url"`
	Transports []string `json:"transports"`

	name    string
	network *cut.Proxy
	reader  delivery.Reader
}

// startListeners starts so many listeners of each kind, and waits until they have subscribed at an address. Half of them
// have the last release's halley.js.
func startListeners(t *testing.T, addr string, each int) (all []*listener) {
	peer.Need(t, "node9")
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	for _, script := range []string{filepath.Join(root, "comet/js/halley.js"), releasedScript(t)} {
		for _, transports := range slices.Repeat([][]string{{peer.WebSocket}, {peer.LongPolling}, {peer.WebSocket, peer.LongPolling}}, each) {
			l := &listener{Script: script, Transports: transports, network: cut.New(t, addr)}
			l.URL, l.name = "http://"+l.network.Addr()+cloud.Path, fmt.Sprintf("listener %d (%s over %s)", len(all), script, transports)
			l.reader.Name = l.name
			l.start(t, root)
			all = append(all, l)
		}
	}
	for _, l := range all {
		testenv.Until(t, proc.Patience, l.name+" has subscribed", func() bool { return l.reader.Sessions() > 0 })
	}
	return all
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
	if n, err := strconv.Atoi(event); err == nil {
		l.reader.Hear([]byte(delivery.Message{By: streamName, N: n}.String()))
	} else {
		l.reader.BeginSession()
	}
}

// awaitNumbers demands the numbers from 1 to last, each once and in order, and in one session.
func (l *listener) awaitNumbers(t *testing.T, last int) {
	t.Helper()
	published := delivery.Series{By: streamName}
	for n := range last {
		published.Confirmed = append(published.Confirmed, n+1)
	}
	if err := l.reader.Await(t, published).ErrUnlessContinued(); err != nil {
		t.Fatal(err)
	}
}

const streamName = "the stream"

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

// flow publishes about a hundred messages a second until it is stopped. It does not slow down for listeners, because the
// tests cut them off in order to see them catch up.
func (s *stream) flow() (stop func()) {
	return delivery.Start(s.t, delivery.Config{Pause: 30 * time.Millisecond, Publish: func(delivery.Message) error {
		s.publish(3)
		return nil
	}}).Stop
}
