//go:build e2e

package moves

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// listener is a client of any library, as far as the rule of moves is concerned.
type listener struct {
	name       string
	heard      func() []said
	progress   func() int // about the length of heard, and cheap
	handshakes func() int
	story      func() string
}

// Unchanged clients of each library keep their sessions through a rolling restart, a drain and a rebalancing. Each gets
// every message once and in order, while all comets publish.
//
// A session continues only if its client comes back within seconds, which one that is far behind in reading cannot. So the
// speakers slow down for such a client, and sessions are moved only when all clients have caught up.
func TestSessionsContinue(t *testing.T) {
	s := openScene(&scene{T: t, movesSessions: true}, 3, "--slow-start", "0s")
	listeners := s.listenWithEveryClient()
	everybody := &audience{listeners: listeners}
	speakers := make([]*speaker, len(s.comets))
	var spoken []*speaker
	speak := func(i int) {
		speakers[i] = s.startSpeaker(s.comets[i], everybody)
		spoken = append(spoken, speakers[i])
	}
	catchUp := func(after string) {
		t.Helper()
		var broken error
		for _, l := range listeners {
			broken = errors.Join(broken, l.check(t, after, spoken))
		}
		if broken != nil {
			t.Fatalf("after %s, the programs have logged:\n%s%v", after, s.troubles(), broken)
		}
	}
	// The comets publish only during each step, so that it ends with a known set of messages.
	during := func(step string, do func()) {
		t.Helper()
		for i := range s.comets {
			speak(i)
		}
		catchUp("the speakers' start")
		do()
		for _, p := range speakers {
			p.stop()
		}
		catchUp(step)
	}

	during("a rolling restart", func() {
		for i, m := range s.comets {
			speakers[i].stop() // a session without a balancer does not move
			if status := m.Stop(proc.Patience); status != 0 {
				t.Errorf("%s ended with status %d", m.Name, status)
			}
			s.again(i)
			speak(i)
			catchUp("the restart of " + m.Name)
		}
	})
	during("two drains", func() {
		for _, m := range s.comets[:2] {
			out := s.runCommand("drain", "--wait", m.Name)
			if !strings.Contains(out, "had to handshake: 0") {
				t.Errorf("the drain of %s says:\n%s", m.Name, out)
			}
			catchUp("the drain of " + m.Name)
		}
	})
	for _, m := range s.comets[:2] {
		s.runCommand("undrain", m.Name)
	}
	s.covered()
	during("a rebalancing", func() { s.runCommand("rebalance", "--wait") })
	if n := s.comets[2].Counter("halley_comet_moves_total", `direction="out"`, `result="continued"`); int(n) < len(listeners)/3 {
		t.Errorf("the rebalancing has moved only %v of %d sessions", n, len(listeners))
	}
}

// troubles returns the lines of the programs' logs that can explain why a session was lost.
func (s *scene) troubles() string {
	logs := s.front.Log()
	for _, m := range s.started {
		logs += m.Log()
	}
	var found strings.Builder
	for line := range strings.Lines(logs) {
		isWarning := strings.Contains(line, `"level":"warn"`) && !strings.Contains(line, "could not join yet") // a former comet
		if isWarning || strings.Contains(line, `"sessions moved"`) {
			found.WriteString(line)
		}
	}
	return found.String()
}

// runCommand runs a command of the balancer's program against the scene's balancer, and returns what it prints.
func (s *scene) runCommand(args ...string) string {
	s.Helper()
	out, err := exec.CommandContext(s.Context(), proc.Program(s.T, "balancer"), append(args, "--admin", s.front.Admin)...).CombinedOutput()
	if err != nil {
		s.Fatalf("balancer %q: %v\n%s", args, err, out)
	}
	return string(out)
}

// listenWithEveryClient subscribes a client of each library to the news, on each of its transports.
func (s *scene) listenWithEveryClient() (all []listener) {
	s.Helper()
	var clients []*peer.Client
	add := func(h *peer.Host, o peer.Options, transports ...string) {
		for _, o.Transport = range transports {
			o.URL, o.Defaults = s.front.URL(), true
			c := h.Open(s.T, o)
			c.Name = fmt.Sprintf("%s (%s, ack %t, number %d)", c.Name, o.Transport, o.Ack, len(clients))
			c.Subscribe(news)
			clients = append(clients, c)
		}
	}
	for _, project := range []string{peer.JavaScript(), "java-client", "faye"} {
		h := peer.StartHost(s.T, project, "")
		add(h, peer.Options{Project: project}, peer.WebSocket, peer.LongPolling)
		if project != "faye" {
			add(h, peer.Options{Project: project, Ack: true}, peer.WebSocket, peer.LongPolling)
		}
	}
	if !testenv.Race {
		browser := peer.StartBrowser(s.T)
		add(browser, peer.Options{Project: peer.JavaScript()}, peer.WebSocket, peer.LongPolling, peer.CallbackPolling)
	}
	for _, c := range clients {
		c.Connected(proc.Patience, 0)
		c.Subscribed(proc.Patience, 0, news)
		began := time.Now()
		all = append(all, listener{
			name: c.Name, heard: func() []said { return heard(s.T, c, news) }, handshakes: func() int { return c.Times("handshake") },
			story: func() string { return story(c, 0, began) }, progress: c.Mark,
		})
	}
	return append(all, s.listenInGo(client.WebSocket), s.listenInGo(client.LongPolling))
}

func (s *scene) listenInGo(transport client.Transport) listener {
	s.Helper()
	var mu sync.Mutex
	var got []said
	cfg := client.DefaultConfig(s.front.URL())
	cfg.Transports = []client.Transport{transport}
	cfg.OnMessage = func(m *bayeux.Message) {
		var one said
		if json.Unmarshal([]byte(m.Data), &one) == nil {
			mu.Lock()
			defer mu.Unlock()
			got = append(got, one)
		}
	}
	c, err := client.New(cfg)
	if err != nil {
		s.Fatal(err)
	}
	s.others.Go(func() { _ = c.Run(s.Context()) }) // an early end shows as missed messages
	proc.Until(s.T, proc.Patience, "the Go client has subscribed", func() error { return c.Subscribe(s.Context(), news) })
	return listener{
		name: fmt.Sprint("the Go client on ", transport),
		heard: func() []said {
			mu.Lock()
			defer mu.Unlock()
			return slices.Clone(got)
		},
		progress: func() int {
			mu.Lock()
			defer mu.Unlock()
			return len(got)
		},
		handshakes: func() int { return int(c.Stats().Handshakes) },
		story:      func() string { return "" },
	}
}

// check waits until the listener has all that has been published by now. It returns how the rule was broken, if it was.
func (l listener) check(t *testing.T, after string, speakers []*speaker) error {
	t.Helper()
	want := map[string]int{}
	for _, p := range speakers {
		want[p.name] = int(p.last.Load())
	}
	var broken error
	proc.Until(t, proc.Patience, l.name+" has heard everything after "+after, func() error {
		last := map[string]int{}
		for _, m := range l.heard() {
			if m.N != last[m.By]+1 && broken == nil {
				broken = fmt.Errorf("it got number %d of %s after %d", m.N, m.By, last[m.By])
			}
			last[m.By] = m.N
		}
		if n := l.handshakes(); n != 1 {
			broken = fmt.Errorf("it has handshaken %d times", n)
		}
		for name, n := range want {
			if last[name] < n && broken == nil {
				return fmt.Errorf("it has %d of %d from %s%s", last[name], n, name, l.story())
			}
		}
		return nil
	})
	if broken != nil {
		return fmt.Errorf("%s: %w%s", l.name, broken, l.story())
	}
	return nil
}
