package comet

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet/internal/park"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A client that closes its sending half after each request, as some clients and proxies do,
// gets valid answers and all its messages, and does not poll as fast as it can.
func TestHalfClosed(t *testing.T) {
	t.Parallel()
	for name, secure := range map[string]bool{"plain": false, "TLS": true} {
		for _, headers := range []string{"", "Connection: close\r\n", fromBalancer} {
			t.Run(name+" "+strings.TrimSpace(headers), func(t *testing.T) {
				t.Parallel()
				bothWays(t, func(t *testing.T) {
					took := testHalfClosed(t, secure, headers)
					if testenv.Virtual(t) && headers == fromBalancer && took > park.Delay {
						t.Errorf("a balancer waited %v, want at most %v", took, park.Delay)
					}
				})
			})
		}
	}
}

// testHalfClosed returns how long the last poll waited for its answer, which has no messages.
func testHalfClosed(t *testing.T, secure bool, headers string) time.Duration {
	var f *fixture
	if secure {
		f = startTLS(t, nil).fixture
	} else {
		f = start(t, nil)
	}
	id, other := f.connected("/b"), f.connected()
	ask := func() (body string, took time.Duration) {
		conn, r := f.raw()
		began := time.Now()
		io.WriteString(conn, post(headers, strings.ReplaceAll(connectBody, "%", id)))
		if secure {
			conn = conn.(*tls.Conn).NetConn()
		}
		if err := conn.(testenv.Conn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		text, body := hear(t, r)
		took = time.Since(began)
		mustHold(t, text, "HTTP/1.1 200 ", `"channel":"/meta/connect","successful":true`)
		if !strings.Contains(body, "/b") && headers != fromBalancer && took < clientGonePause {
			t.Errorf("told to ask again after %v, want at least %v", took, clientGonePause)
		}
		return body, took
	}
	ask()
	publish(f, other, "/b", 1)
	body, _ := ask()
	mustHold(t, body, `[{"channel":"/b","data":1},{"id":"9"`)
	_, took := ask()
	return took
}

// fromBalancer is a header by which a comet knows that a request has passed a balancer.
const fromBalancer = "X-Forwarded-For: 10.0.0.1\r\n"

// blockingTask keeps the flusher busy.
type blockingTask struct{ begun, over chan struct{} }

func (i blockingTask) Run() {
	close(i.begun)
	<-i.over
}

// A client hangs up after a message has completed its poll, but before the answer is written. The message stays queued for
// its next connect, even if the poller has not reported the hang-up yet.
func TestHangupBeforeTheAnswerKeepsMessages(t *testing.T) {
	t.Parallel()
	for name, goAway := range map[string]func(*net.TCPConn){
		"closed":      func(c *net.TCPConn) { c.Close() },
		"half-closed": func(c *net.TCPConn) { c.CloseWrite() },
		"reset":       func(c *net.TCPConn) { c.SetLinger(0); c.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := start(t, nil)
			f.flusher.MaxWorkers = 1
			id, other := f.connected("/b"), f.connected()
			conn, r := f.raw()
			io.WriteString(conn, post("", strings.ReplaceAll(connectBody, "%", id)))
			f.waitParked(1)
			busy := blockingTask{make(chan struct{}), make(chan struct{})}
			f.flusher.Schedule(busy)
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
	for _, task := range f.flusher.Pending() {
		if p, ok := task.(*heldPoll); ok {
			return p
		}
	}
	t.Fatal("no poll is to be answered")
	return nil
}
