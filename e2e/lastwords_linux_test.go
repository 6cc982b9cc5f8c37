package e2e

import (
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/wsframe"
)

// A client publishes over its WebSocket while the balancer stops. Each message is answered before the close
// frame, or delivered: the comet takes its time to end the WebSocket, and what comes meanwhile is refused.
func TestStopAnswersLastWords(t *testing.T) {
	c := cloud.New(t)
	comet := c.Comet("comet")
	b := c.Balancer("balancer")
	listener := wire.New(t, comet.URL())
	listener.MustHandshake()
	listener.MustSubscribe("/news")
	listener.Listen()
	socket := wire.MustOpen(t, b.URL(), "")
	id := socket.MustHandshake()

	comet.Freeze()
	b.Signal(syscall.SIGTERM)
	sent := 0
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	// The balancer begins to close a WebSocket when that is 1 s old, and then waits 1 s for the comet.
	for began, stopping := time.Now(), false; !stopping || time.Since(began) < 1400*time.Millisecond; <-tick.C {
		sent++
		message := fmt.Appendf(nil, `[{"id":"n%d","channel":"/news","data":%d,"clientId":%q}]`, sent, sent, id)
		if err := socket.Write(wsframe.OpText, message); err != nil {
			t.Fatal(err)
		}
		conn, err := net.Dial("tcp", b.Listen)
		if err != nil {
			stopping = true
			continue
		}
		conn.Close()
	}
	comet.Signal(syscall.SIGCONT)

	code, before, err := socket.AwaitClose(proc.Patience)
	if err != nil || code != int(wsframe.GoingAway) {
		t.Fatalf("closed with %d, %v", code, err)
	}
	taken, refused := map[string]bool{}, map[string]bool{}
	for _, m := range before {
		switch {
		case m.Successful:
			taken[m.ID] = true
		case m.Error == "503::no_comet":
			refused[m.ID] = true
		default:
			t.Errorf("%s was answered %q", m.ID, m.Error)
		}
	}
	if len(refused) == 0 {
		t.Error("nothing was refused")
	}
	for n := 1; n <= sent; n++ {
		if id := fmt.Sprintf("n%d", n); !taken[id] && !refused[id] {
			listener.Await(proc.Patience, "/news", fmt.Sprint(n))
		}
	}
	listener.MustPublish("/news", `"last"`)
	listener.Await(proc.Patience, "/news", `"last"`)
	for n := 1; n <= sent; n++ {
		if id := fmt.Sprintf("n%d", n); refused[id] && listener.Count("/news", fmt.Sprint(n)) > 0 {
			t.Errorf("%s was refused, and delivered", id)
		}
	}
	t.Logf("%d were sent, %d taken, %d refused", sent, len(taken), len(refused))
}
