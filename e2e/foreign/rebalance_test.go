//go:build e2e && full

package foreign

import (
	"fmt"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// CometD's own clients, in a browser and in Node, are on the one of two Java servers that was not drained. Half of them
// move, each once, although their cookies name the first.
func TestRebalance(t *testing.T) {
	servers := servers(t, peer.JavaServer, 2, "--timeout", "2000")
	b := front(t, servers, "--slow-start", "0s")
	b.Takes(servers[0].URL)
	drain(t, b, "drain", servers[1].URL)
	all := clients(t, b.URL(), "46", 3)
	browser := peer.StartBrowser(t)
	for i, transport := range []string{peer.WebSocket, peer.WebSocket, peer.LongPolling, peer.LongPolling, peer.LongPolling} {
		all = append(all, browser.Open(t, peer.Options{Project: peer.JavaScript(), Transport: transport, URL: b.URL(), Jar: fmt.Sprint(i)}))
	}
	listen(all[3:], 3)
	drain(t, b, "undrain", servers[1].URL)
	b.Takes(servers[1].URL)
	before := counters(servers)

	p := proc.Start(t, proc.Spec{Name: "rebalance", Path: proc.Program(t, "balancer"), Args: []string{"rebalance", "--wait", "--admin", b.Admin}})
	if status := p.Wait(2 * proc.Patience); status != 0 {
		t.Fatalf("status %d: %s", status, p.Log())
	}
	talkAgain(t, all)
	for i, want := range []int{0, len(all) / 2} {
		if got := servers[i].Counters().Handshakes - before[i].Handshakes; got != want {
			t.Errorf("%s got %d handshakes, want %d", servers[i].Name, got, want)
		}
	}
	for _, c := range all {
		// A handshake fails if it crosses the close of the old WebSocket.
		if n := c.Count(func(e peer.Event) bool { return e.Event == "handshake" && e.OK }); n > 2 {
			t.Errorf("%s has had %d sessions", c.Name, n)
		}
	}
}
