package comet

import (
	"io"
	"net"
	"strings"
	"testing"
)

// inTheWay keeps the flusher busy.
type inTheWay struct{ begun, over chan struct{} }

func (i inTheWay) run() {
	close(i.begun)
	<-i.over
}

// A client that goes away after a message has ended its poll, and before the answer is
// written, gets the message with its next connect: nothing is taken from the queue for
// who has gone, be it that only the kernel knows yet.
func TestNothingIsTakenForWhoHasGone(t *testing.T) {
	t.Parallel()
	for name, goAway := range map[string]func(*net.TCPConn){
		"closed":      func(c *net.TCPConn) { c.Close() },
		"half-closed": func(c *net.TCPConn) { c.CloseWrite() },
		"reset":       func(c *net.TCPConn) { c.SetLinger(0); c.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			f := startTCP(t, nil)
			f.flusher.most = 1
			id, other := f.connected("/b"), f.connected()
			conn, r := f.raw()
			io.WriteString(conn, post("", strings.ReplaceAll(connectBody, "%", id)))
			f.waitParked(1)
			busy := inTheWay{make(chan struct{}), make(chan struct{})}
			f.flusher.schedule(busy)
			<-busy.begun
			publish(f, other, "/b", 1)
			parked := f.toAnswer(t).conn
			goAway(conn.(*net.TCPConn))
			eventually(t, "the end to arrive", parked.PeerClosed)
			close(busy.over)
			if name == "half-closed" { // it still listens
				if _, body := hear(t, r); !strings.HasPrefix(body, `[{"id":"9","channel":"/meta/connect","successful":true`) {
					t.Errorf("answered %q", body)
				}
			}
			mustHold(t, f.post(id, connectBody), `{"channel":"/b","data":1}`)
		})
	}
}

// toAnswer is the poll that the flusher is to answer.
func (f *fixture) toAnswer(t *testing.T) *heldPoll {
	t.Helper()
	f.flusher.mu.Lock()
	defer f.flusher.mu.Unlock()
	for _, task := range f.flusher.tasks[f.flusher.head:] {
		if p, ok := task.(*heldPoll); ok {
			return p
		}
	}
	t.Fatal("no poll is to be answered")
	return nil
}
