//go:build e2e

package moves

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Unchanged clients of each library keep their sessions through a rolling restart, a drain and a rebalancing. Each gets
// every message once and in order, while all comets publish.
//
// A session continues only if its client comes back within seconds, which one that is far behind in reading cannot. So the
// publishers slow down for such a client, and sessions are moved only when all clients have caught up.
func TestSessionsContinue(t *testing.T) {
	proc.NeedMachine(t)
	s := openScene(&scene{T: t, movesSessions: true}, 3, "--slow-start", "0s")
	listeners := s.listenWithEveryClient()
	publishers := make([]*delivery.Publisher, len(s.comets))
	var started []*delivery.Publisher
	publishAt := func(i int) {
		w := wire.New(t, s.comets[i].URL())
		w.MustHandshake()
		publishers[i] = delivery.Start(t, delivery.Config{
			Name: s.comets[i].Name + " " + w.ClientID, Publish: delivery.Through(w, news), Pause: 10 * time.Millisecond, Readers: listeners,
		})
		started = append(started, publishers[i])
	}
	catchUp := func(after string) {
		t.Helper()
		t.Log("catching up after", after)
		s.expectContinued(listeners, started)
	}
	// The comets publish only during each step, so that it ends with a known set of messages.
	during := func(step string, do func()) {
		t.Helper()
		for i := range s.comets {
			publishAt(i)
		}
		catchUp("the publishers' start")
		do()
		for _, p := range publishers {
			p.Stop()
		}
		catchUp(step)
	}

	during("a rolling restart", func() {
		for i, m := range s.comets {
			publishers[i].Stop() // a session without a balancer does not move
			if status := m.Stop(proc.Patience); status != 0 {
				t.Errorf("%s ended with status %d", m.Name, status)
			}
			s.again(i)
			publishAt(i)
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

// expectContinued waits until the readers have all that is confirmed by now. It ends the test unless each has got that
// once and in order, in one session.
func (s *scene) expectContinued(readers []*delivery.Reader, publishers []*delivery.Publisher) {
	s.Helper()
	var confirmed []delivery.Series
	for _, p := range publishers {
		confirmed = append(confirmed, p.Series())
	}
	var broken error
	for _, r := range readers {
		broken = errors.Join(broken, r.Await(s.T, confirmed...).ErrUnlessContinued())
	}
	if broken != nil {
		s.Fatal(broken)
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
func (s *scene) listenWithEveryClient() (all []*delivery.Reader) {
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
		all = append(all, reader(c, news))
	}
	return append(all, s.listenInGo(client.WebSocket), s.listenInGo(client.LongPolling))
}

// listenInGo subscribes a Go client to the news.
func (s *scene) listenInGo(transport client.Transport) *delivery.Reader {
	s.Helper()
	r := &delivery.Reader{Name: fmt.Sprint("the Go client on ", transport)}
	cfg := client.DefaultConfig(s.front.URL())
	cfg.Transports = []client.Transport{transport}
	cfg.OnHandshake = func(client.Reply) { r.BeginSession() }
	cfg.OnMessage = func(m *bayeux.Message) { r.Hear([]byte(m.Data)) }
	c, err := client.New(cfg)
	if err != nil {
		s.Fatal(err)
	}
	s.others.Go(func() { _ = c.Run(s.Context()) }) // an early end shows as missed messages
	proc.Until(s.T, proc.Patience, "the Go client has subscribed", func() error { return c.Subscribe(s.Context(), news) })
	return r
}

// publishInGo has a client publish numbered news.
func (s *scene) publishInGo(c *client.Client, cfg delivery.Config) *delivery.Publisher {
	cfg.Publish = func(m delivery.Message) error { return c.Publish(s.Context(), news, bayeux.RawJSON(m.String())) }
	return delivery.Start(s.T, cfg)
}
