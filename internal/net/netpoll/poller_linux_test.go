package netpoll

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }

// patience is how long a test waits for what must happen, even on a busy machine.
const patience = 2 * time.Minute

func running(t *testing.T, w *Poller) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	t.Cleanup(func() {
		consistent(t, w)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		consistent(t, w)
	})
}

func consistent(t *testing.T, p *Poller) {
	t.Helper()
	if err := p.ConsistencyCheck(); err != nil {
		t.Errorf("the poller is inconsistent: %v", err)
	}
}

func await(t *testing.T, what string, ch <-chan struct{}) {
	t.Helper()
	testenv.Receive(t, patience, what, ch)
}

func TestWatch(t *testing.T) {
	for name, leave := range map[string]func(*net.TCPConn){
		"closed":      func(c *net.TCPConn) { c.Close() },
		"half closed": func(c *net.TCPConn) { c.CloseWrite() },
		"reset":       func(c *net.TCPConn) { c.SetLinger(0); c.Close() },
		"after bytes": func(c *net.TCPConn) { c.Write([]byte("x")); c.Close() },
	} {
		for _, when := range []string{"before Run", "before Watch", "after"} {
			t.Run(name+" "+when, func(t *testing.T) {
				w := New()
				client, server := testenv.TCPPair(t)
				gone := make(chan struct{})
				switch when {
				case "before Run":
					w.Watch(server, func() { close(gone) })
					leave(client)
					running(t, w)
				case "before Watch":
					leave(client)
					running(t, w)
					w.Watch(server, func() { close(gone) })
				default:
					running(t, w)
					w.Watch(server, func() { close(gone) })
					leave(client)
				}
				await(t, "the hang-up", gone)
				if w.armed() != 0 {
					t.Error("it is kept after its end")
				}
			})
		}
	}
}

// A cancelled watch is not called, and the connection can be watched again.
func TestCancel(t *testing.T) {
	w := New()
	running(t, w)
	client, server := testenv.TCPPair(t)
	otherClient, other := testenv.TCPPair(t)
	cancel := w.Watch(server, func() { t.Error("called after cancel") })
	cancel()
	cancel()
	client.Close()
	gone := make(chan struct{})
	w.Watch(other, func() { close(gone) })
	otherClient.Close()
	await(t, "the other's hang-up", gone)

	gone = make(chan struct{})
	w.Watch(server, func() { close(gone) })
	await(t, "the hang-up, watched again", gone)
}

// The consistency check, which the other tests rely on, detects corrupted state.
func TestConsistencyCheck(t *testing.T) {
	p, c, _, _ := parked(t)
	_, server := testenv.TCPPair(t)
	conn(t, p, server).Arm(Readable, make(events, 1))
	c.Arm(Readable, make(events, 1))
	first := c.slot
	c.Disarm() // which leaves its slot free
	armed := p.slots[1-first]
	for _, d := range []struct {
		want           string
		damage, repair func()
	}{
		{"is lost", func() { p.free = p.free[:0] }, func() { p.free = p.free[:1] }},
		{"free twice, or taken", func() { p.free = append(p.free, armed.slot) }, func() { p.free = p.free[:1] }},
		{"not in this slot", func() { armed.slot++ }, func() { armed.slot-- }},
		{"after the end", func() { p.ended = true }, func() { p.ended = false }},
	} {
		change := func(f func()) {
			p.mu.Lock()
			defer p.mu.Unlock()
			f()
		}
		change(d.damage)
		if err := p.ConsistencyCheck(); err == nil || !strings.Contains(err.Error(), d.want) {
			t.Errorf("%s: found %v", d.want, err)
		}
		change(d.repair)
	}
}

// Watch is harmless on a connection without a socket, and on a poller that does not run.
func TestUnwatched(t *testing.T) {
	w := New()
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	w.Watch(a, nil)()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := w.Run(ctx); err != nil {
		t.Error(err)
	}
	_, server := testenv.TCPPair(t)
	w.Watch(server, nil)()
}

// armed is how many slots are taken, for tests.
func (p *Poller) armed() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.slots) - len(p.free)
}
