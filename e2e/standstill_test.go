//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// A balancer that stood still for longer than a check may take blames no comet for it:
// here each check that fails would bring one down.
func TestStandstillOfTheBalancer(t *testing.T) {
	proc.Slow(t)
	const timeout = time.Second
	asked, answer := make(chan struct{}), make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case asked <- struct{}{}:
			<-answer
		default: // nobody looks
		}
		_, _ = io.WriteString(w, "well") // a balancer that does not take it counts a failure
	}))
	defer server.Close()
	b := cloud.New(t).StaticBalancer("balancer", []string{server.URL},
		"--check", "http", "--check-interval", "20ms", "--check-timeout", timeout.String(), "--fall", "1")
	checks := func(result string) float64 {
		return b.Counter("halley_balancer_checks_total", fmt.Sprintf("result=%q", result))
	}
	for range 5 {
		before := checks("ok")
		proc.Until(t, proc.Patience, "it is healthy", func() error {
			if n := checks("ok"); n <= before {
				return fmt.Errorf("%v checks", n)
			}
			return nil
		})
		<-asked
		b.Freeze()
		answer <- struct{}{}
		<-time.After(2 * timeout)
		b.Signal(syscall.SIGCONT)
	}
	before := checks("ok")
	proc.Until(t, proc.Patience, "it is checked again", func() error {
		if n := checks("ok") + checks("failed"); n <= before {
			return fmt.Errorf("%v checks", n)
		}
		return nil
	})
	if n := checks("failed"); n > 0 {
		t.Errorf("%v checks failed", n)
	}
}

// A comet that stood still for longer than a session lives without its client finds what
// the clients have sent meanwhile, and loses none of them.
func TestStandstillKeepsSessions(t *testing.T) {
	proc.Slow(t)
	const alone = 3 * time.Second
	comet := cloud.New(t).Comet("comet", "--max-interval", alone.String())
	var clients []*wire.Client
	for range 20 {
		w := wire.New(t, comet.URL())
		w.MustHandshake()
		clients = append(clients, w)
	}
	for _, w := range clients {
		w.MustConnect()
	}
	comet.Freeze()
	answers := make(chan error, len(clients))
	for _, w := range clients {
		go func() {
			m, err := w.Connect(t.Context(), 0)
			if err == nil && !m.Successful {
				err = errors.New(m.Error)
			}
			answers <- err
		}()
	}
	<-time.After(alone + time.Second)
	comet.Signal(syscall.SIGCONT)
	for range clients {
		if err := <-answers; err != nil {
			t.Error(err)
		}
	}
}

// A comet that stands still for longer than a check may take, and that the gossip has given
// up, keeps its sessions: their clients go on as if nothing had been.
func TestStandstillOfComet(t *testing.T) {
	const timeout = 3 * time.Second // of a check; the gossip needs less
	c := cloud.New(t)
	comets := c.Comets(2)
	b := c.Balancer("balancer", "--check-timeout", timeout.String())
	b.Covers(comets...)
	var clients []*wire.Client
	for range 20 {
		w := wire.New(t, b.URL())
		w.MustHandshake()
		w.MustSubscribe("/news")
		w.Listen()
		clients = append(clients, w)
	}
	speaker := wire.New(t, b.URL())
	speaker.MustHandshake()
	frozen := owner(t, comets, speaker.ClientID)
	frozen.Freeze()
	said := make(chan error, 1)
	go func() {
		m, err := speaker.Publish("/news", `"while it stands still"`)
		if err == nil && !m.Successful {
			err = errors.New(m.Error)
		}
		said <- err
	}()
	<-time.After(timeout * 3 / 2)
	frozen.Signal(syscall.SIGCONT)
	if err := <-said; err != nil {
		t.Errorf("publish: %v", err)
	}
	for _, w := range clients {
		w.Await(proc.Patience, "/news", `"while it stands still"`)
		if f := w.Failures(); len(f) > 0 {
			t.Errorf("a client was disturbed: %q", f)
		}
	}
	if n := b.Counter("halley_balancer_comet_transitions_total", `state="down"`); n != 0 {
		t.Errorf("a comet was taken for dead %v times", n)
	}
}
