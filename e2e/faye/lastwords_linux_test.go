//go:build e2e

package faye

import (
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// Faye's client says again what got no answer, and nothing that was refused. What it says over a WebSocket that a
// balancer is about to close is therefore not refused: it has happened, once, when there is a balancer again.
func TestLastWordsAreSaidAgain(t *testing.T) {
	c := cloud.New(t)
	comet := c.Comet("comet")
	b := c.Balancer("balancer")
	listener := wire.New(t, comet.URL())
	listener.MustHandshake()
	listener.MustSubscribe("/news")
	listener.Listen()
	client := peer.Start(t, peer.Options{Project: "faye", Transport: peer.WebSocket, URL: b.URL()})
	client.Connected(proc.Patience, 0)
	// It connects by long-polling first, where a stopping balancer does refuse a publish.
	proc.Until(t, proc.Patience, "the client has changed to its WebSocket", func() error {
		if got := client.Transport(); got != peer.WebSocket {
			return fmt.Errorf("it uses %s", got)
		}
		return nil
	})

	// While the comet stands still, it cannot end the WebSocket.
	comet.Freeze()
	b.Signal(syscall.SIGTERM)
	sent := 0
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for more := 100; more > 0; <-tick.C { // so many after the balancer has begun to stop
		sent++
		client.Publish("/news", fmt.Sprint(sent), fmt.Sprint(sent))
		conn, err := net.Dial("tcp", b.Listen)
		if err != nil {
			more--
			continue
		}
		conn.Close()
	}
	mark := client.Mark()
	client.Subscribe("/late")
	comet.Signal(syscall.SIGCONT)
	b.Wait(proc.Patience)
	c.Balancer("successor", "--listen", b.Listen)

	client.Subscribed(proc.Patience, mark, "/late")
	for n := 1; n <= sent; n++ {
		if e := client.Published(proc.Patience, fmt.Sprint(n)); !e.OK {
			t.Fatalf("publish %d of %d failed: %s", n, sent, e.Error)
		}
	}
	listener.MustPublish("/late", `"heard"`)
	client.Message(proc.Patience, mark, "/late", `"heard"`)
	listener.MustPublish("/news", `"last"`)
	listener.Await(proc.Patience, "/news", `"last"`)
	for n := 1; n <= sent; n++ {
		if copies := listener.Count("/news", fmt.Sprint(n)); copies != 1 {
			t.Errorf("publish %d was delivered %d times", n, copies)
		}
	}
}
