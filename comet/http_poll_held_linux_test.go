package comet

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// A client that closes its sending half after each request, as some clients and proxies do,
// gets valid answers and all its messages, and does not poll as fast as it can.
func TestHalfClosed(t *testing.T) {
	t.Parallel()
	testHalfClosed(t)
}

// testHalfClosed returns how long a balancer that lets go of a poll waited for the answer, at most.
func testHalfClosed(t *testing.T) (slowest time.Duration) {
	secure := func(t *testing.T, f *fixture) (net.Conn, *bufio.Reader) {
		conn, err := f.dial()
		if err != nil {
			t.Fatal(err)
		}
		conn.SetDeadline(time.Now().Add(patience))
		t.Cleanup(func() { conn.Close() })
		return conn, bufio.NewReader(conn)
	}
	for name, start := range map[string]func(*testing.T) *fixture{
		"plain": func(t *testing.T) *fixture { return startTCP(t, nil) },
		"TLS":   func(t *testing.T) *fixture { return startTLS(t, nil).fixture },
	} {
		for _, headers := range []string{"", "Connection: close\r\n", "X-Forwarded-For: 10.0.0.1\r\n"} {
			t.Run(name+" "+strings.TrimSpace(headers), func(t *testing.T) {
				f, open := start(t), secure
				if name == "plain" {
					open = func(_ *testing.T, f *fixture) (net.Conn, *bufio.Reader) { return f.raw() }
				}
				id, other := f.connected("/b"), f.connected()
				ask := func() string {
					conn, r := open(t, f)
					began := time.Now()
					io.WriteString(conn, post(headers, strings.ReplaceAll(connectBody, "%", id)))
					if secure, ok := conn.(*tls.Conn); ok {
						conn = secure.NetConn()
					}
					if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
						t.Fatal(err)
					}
					text, body := hear(t, r)
					if !strings.HasPrefix(text, "HTTP/1.1 200 ") || !strings.Contains(body, `"channel":"/meta/connect","successful":true`) {
						t.Fatalf("%q", text)
					}
					if took := time.Since(began); !strings.Contains(body, "/b") && !strings.HasPrefix(headers, "X-") && took < clientGonePause {
						t.Errorf("told to ask again after %v", took)
					}
					return body
				}
				ask()
				publish(f, other, "/b", 1)
				mustHold(t, ask(), `[{"channel":"/b","data":1},{"id":"9"`)
				began := time.Now()
				ask()
				if strings.HasPrefix(headers, "X-") {
					slowest = max(slowest, time.Since(began))
				}
			})
		}
	}
	return slowest
}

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
			f := startTCP(t, nil)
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
