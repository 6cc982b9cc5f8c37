package balancer

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/balancer/settings"
	"github.com/halleycomet/halley/internal/test/testenv"
	"golang.org/x/sys/unix"
)

// At shutdown, idle connections are closed, unused ones get a short grace, and active ones close after their answer.
// Later connections are closed at once.
func TestFastPathBeginsShutdown(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	came, answer := make(chan struct{}), make(chan struct{})
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "slow") {
			close(came)
			<-answer
		}
		io.WriteString(w, "[]")
	})
	b := startWithComets(t, quickConfig(), a)
	connected := func() (testenv.Conn, *bufio.Reader) {
		conn := b.connection()
		conn.SetDeadline(time.Now().Add(20 * time.Second))
		return conn, bufio.NewReader(conn)
	}
	last := func(what string, br *bufio.Reader) {
		t.Helper()
		if res, body := httpAnswer(t, br); res.StatusCode != 200 || body != "[]" || !res.Close {
			t.Errorf("%s: answered %d %q, which says the end: %v", what, res.StatusCode, body, res.Close)
		}
		if _, err := br.ReadByte(); err != io.EOF {
			t.Errorf("%s: the connection does not end: %v", what, err)
		}
	}
	slow, ofSlow := connected()
	postRaw(t, slow, publishBody("slow", "x"))
	<-came
	rests, ofRests := connected()
	postRaw(t, rests, publishBody("1", "x"))
	httpAnswer(t, ofRests)
	silent, ofSilent := connected()
	b.until("all are in the fast", func() bool {
		n := 0
		b.inLoops(func(l *fastLoop) {
			for c := l.first; c != nil; c = c.next {
				n++
			}
		})
		return n == 3
	})
	b.fast.beginShutdown()
	b.inLoops(func(*fastLoop) {})
	if _, err := ofRests.ReadByte(); err != io.EOF {
		t.Errorf("a connection that rests: %v", err)
	}
	postRaw(t, silent, publishBody("2", "x"))
	last("who said nothing yet", ofSilent)
	_, late := connected()
	if _, err := late.ReadByte(); err != io.EOF {
		t.Errorf("a connection that comes later: %v", err)
	}
	close(answer)
	last("who was waiting", ofSlow)
	b.until("none is left", func() bool {
		b.connLimiter.mu.Lock()
		defer b.connLimiter.mu.Unlock()
		return b.fast.len() == 0 && b.connLimiter.open == 0
	})
}

// A client that half-closes still gets an answer that arrives within WatchDelay of its request.
func TestFastPathAnswersAfterHalfClose(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	answer := make(chan struct{}, 1)
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		select {
		case <-answer:
			io.WriteString(w, "[]")
		case <-r.Context().Done():
		}
	})
	b := startWithComets(t, quickConfig(), a)
	for _, c := range []struct {
		waited time.Duration
		want   clientState
	}{{0, clientForwarded}, {upstream.WatchDelay, clientLeft}} {
		conn := b.connection()
		conn.SetDeadline(time.Now().Add(20 * time.Second))
		postRaw(t, conn, publishBody("1", "x"))
		b.untilFast("it waits", func(c *fastConn) bool { return c.state == clientForwarded })
		b.inLoops(func(l *fastLoop) {
			one := l.first
			if one == nil {
				return
			}
			one.began = l.events.Now().Add(-c.waited)
			one.handleHangup()
			if one.state != c.want {
				t.Errorf("after %v: %v, want %v", c.waited, one.state, c.want)
			}
			one.sock.ClearTimeout() // the moment does not end
		})
		if c.want == clientLeft {
			continue
		}
		answer <- struct{}{}
		if _, body := httpAnswer(t, bufio.NewReader(conn)); body != "[]" {
			t.Errorf("answered %q", body)
		}
		conn.Close()
		b.until("it is gone", func() bool { return b.fast.len() == 0 })
	}
}

// An idle connection keeps its buffer only if that is small.
func TestFastPathKeepsSmallBuffers(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b := startWithComets(t, quickConfig(), newFakeComet(t, "a", answerOK))
	conn := b.connection()
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	br := bufio.NewReader(conn)
	for _, size := range []int{1, maxKeptBuffer} {
		postRaw(t, conn, fmt.Sprintf(`[{"channel":"/a","data":%q}]`, strings.Repeat("x", size)))
		httpAnswer(t, br)
		b.inLoops(func(l *fastLoop) {
			if c := l.first; c != nil && (len(c.request) > 0 || cap(c.request) > maxKeptBuffer || (cap(c.request) > 0) != (size == 1)) {
				t.Errorf("after a message of %d bytes it keeps %d of %d", size, len(c.request), cap(c.request))
			}
		})
	}
	if b.fastAnswers() != 2 {
		t.Errorf("%d by the lane", b.fastAnswers())
	}
}

// An answer from a comet that is marked down triggers a check.
func TestFastPathAnswerTriggersCheck(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	rest := make(chan struct{})
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "2")
		io.WriteString(w, "[")
		w.(http.Flusher).Flush()
		<-rest
		io.WriteString(w, "]")
	})
	cfg := quickConfig()
	cfg.CheckInterval, cfg.RecheckInterval = time.Hour, time.Hour
	b := startWithComets(t, cfg, a)
	conn := b.connection()
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	postRaw(t, conn, publishBody("1", "x"))
	b.untilFast("the answer has begun", func(c *fastConn) bool { return c.cometConn != nil && c.cometConn.State == upstream.ConnReceiving })
	var ill atomic.Bool
	ill.Store(true)
	a.resetWhile(&ill)
	b.until("it is down, and a check has failed", func() bool {
		b.fleet.ReportRefused(b.comet(a)) // it may still be well by a check of before
		return b.comet(a).Is(lifecycle.Down) && b.fleet.Status()[0].CheckError != ""
	})
	ill.Store(false)
	close(rest)
	if res, body := httpAnswer(t, bufio.NewReader(conn)); res.StatusCode != 200 || body != "[]" {
		t.Errorf("answered %d %q", res.StatusCode, body)
	}
	b.untilState(a, lifecycle.Healthy)
}

// An answer that has arrived when the wait ends is used: it may hold the only copy of some messages.
func TestFastPathAnswerInTheLastMoment(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	for name, end := range map[string]func(*upstream.LoopPool, *upstream.Conn){
		"its time is over":  func(_ *upstream.LoopPool, w *upstream.Conn) { w.Ready(&w.Sock, eventloop.Expired) },
		"its comet is left": func(p *upstream.LoopPool, _ *upstream.Conn) { p.InterruptPolls() },
	} {
		asked := make(chan net.Conn, 10)
		b := scriptedOne(t, newScriptedComet(t, func(conn *net.TCPConn, br *bufio.Reader, _ string, length int) bool {
			io.CopyN(io.Discard, br, int64(length))
			asked <- conn
			return true
		}))
		conn := b.connection()
		conn.SetDeadline(time.Now().Add(20 * time.Second))
		postRaw(t, conn, connectBody("1", "x"))
		comet := <-asked
		b.untilFast("it waits", func(c *fastConn) bool { return c.cometConn != nil && c.cometConn.State == upstream.ConnWaiting })
		b.inLoops(func(l *fastLoop) {
			if l.first == nil || l.first.cometConn == nil {
				return
			}
			w := l.first.cometConn
			io.WriteString(comet, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n[]")
			waitReadable(t, &w.Sock)
			end(l.pools[w.Pool], w)
		})
		if res, body := httpAnswer(t, bufio.NewReader(conn)); res.StatusCode != http.StatusOK || body != "[]" || len(asked) > 0 {
			t.Errorf("%s: answered %d %q, and asked %d times more", name, res.StatusCode, body, len(asked))
		}
	}
}

// slowAnswer is more than the buffers of a slow client hold.
var slowAnswer = strings.Repeat("0123456789abcdef", upstream.MaxLoopAnswer/16-64)

// startWithSlowClient is a balancer, and a client with small buffers whose answer is being written.
func startWithSlowClient(t *testing.T, cfg Config) (*testBalancer, net.Conn) {
	t.Helper()
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Length", fmt.Sprint(len(slowAnswer)))
		io.WriteString(w, slowAnswer)
	})
	b := startWithComets(t, cfg, a)
	conn := b.wrapTLS(b.dialSmallBuffer())
	b.shrinkSendBuffer()
	io.WriteString(conn, rawRequest(publishBody("1", "x")))
	return b, conn
}

func writes(c *fastConn) bool { return c.state == clientWriting }

// An answer that its client takes slowly arrives whole, and delays nobody.
func TestFastPathSlowReader(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b, conn := startWithSlowClient(t, quickConfig())
	b.untilFast("the answer is being written", writes)
	if got := b.post(publishBody("2", "x")); got.status != 200 {
		t.Errorf("another client is answered %d", got.status)
	}
	if _, body := httpAnswer(t, bufio.NewReader(conn)); body != slowAnswer {
		t.Errorf("%d bytes arrived, want %d", len(body), len(slowAnswer))
	}
	if b.fastAnswers() != 2 {
		t.Errorf("%d by the lane, want 2", b.fastAnswers())
	}
}

// A client that does not read is closed after write-timeout.
func TestFastPathWriteTimeout(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	cfg := quickConfig()
	cfg.Limits.WriteTimeout = 50 * time.Millisecond // It starts only with the answer, which the client never reads.
	b, _ := startWithSlowClient(t, cfg)
	b.until("it is hung up on", func() bool { return b.fastAnswers() == 1 && b.fast.len() == 0 })
}

// Each progress of a write restarts write-timeout.
func TestFastPathWriteTimeoutAnew(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	cfg := quickConfig()
	cfg.Limits.WriteTimeout = time.Hour
	b, conn := startWithSlowClient(t, cfg)
	b.untilFast("the answer is being written", writes)
	first := 0
	b.inLoops(func(l *fastLoop) {
		if l.first != nil { // in its loop, so that nothing is written between the two
			first = len(l.first.answer)
			b.setLimits(func(limits *settings.Limits) { limits.WriteTimeout = 50 * time.Millisecond })
		}
	})
	left := func() (n int) {
		b.inLoops(func(l *fastLoop) {
			if l.first != nil {
				n = len(l.first.answer)
			}
		})
		return n
	}
	if over, ok := conn.(*tls.Conn); ok {
		conn = over.NetConn() // TLS would read a whole record at a time
	}
	b.until("it takes some", func() bool {
		conn.Read(make([]byte, 512))
		return left() < first
	})
	b.until("it is hung up on", func() bool { return b.fast.len() == 0 })
}

// An EOF within an answer is noticed at once, even if it arrives in the same event as the data.
func TestFastPathNoticesTheEnd(t *testing.T) {
	t.Parallel()
	const answer = "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf"
	for _, part := range []int{1, 20, len(answer)} {
		b := scriptedOne(t, newScriptedComet(t, func(conn *net.TCPConn, br *bufio.Reader, _ string, length int) bool {
			io.CopyN(io.Discard, br, int64(length))
			io.WriteString(conn, answer[:part])
			return false
		}))
		began := time.Now()
		for range 10 {
			if r := b.post(publishBody("1", "x")).one(t); !strings.HasPrefix(r.Error, "502::") {
				t.Fatalf("answered %+v", r)
			}
		}
		if took := time.Since(began); took > DefaultConfig().Limits.UpstreamTimeout/2 {
			t.Errorf("%d bytes of an answer: it took %v", part, took)
		}
	}
}

// An answer that leaves the fast path and then stalls has the usual timeout.
func TestFastPathLeavesStalledAnswers(t *testing.T) {
	testenv.NeedRealTime(t)
	for name, answer := range map[string]string{
		"long":      fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\nhalf", upstream.MaxLoopAnswer),
		"in chunks": "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: ",
	} {
		cfg := quickConfig()
		cfg.Limits.UpstreamTimeout = 200 * time.Millisecond
		cfg.Comets = []string{newScriptedComet(t, func(conn *net.TCPConn, br *bufio.Reader, _ string, length int) bool {
			io.CopyN(io.Discard, br, int64(length))
			io.WriteString(conn, answer)
			io.Copy(io.Discard, br)
			return false
		})}
		b := runBalancer(t, cfg, nil)
		if r := b.post(publishBody("1", "x")).one(t); !strings.HasPrefix(r.Error, "502::") {
			t.Errorf("%s: answered %+v", name, r)
		}
	}
}

// A client that half-closes within its request gets an error, and is dropped at once.
func TestFastPathForgetsHalfARequest(t *testing.T) {
	a := newFakeComet(t, "a", answerOK)
	b := startWithComets(t, quickConfig(), a)
	request := rawRequest(publishBody("1", "x"))
	seen, began := a.requests(), time.Now()
	for range 20 {
		conn := b.connection()
		io.WriteString(conn, request[:len(request)-3])
		conn.CloseWrite()
		conn.SetDeadline(time.Now().Add(60 * time.Second))
		if got, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(got), "HTTP/1.1 400") {
			t.Fatalf("answered %q, %v", got, err)
		}
	}
	if took := time.Since(began); took > DefaultConfig().Limits.ReadTimeout/2 {
		t.Errorf("it took %v", took)
	}
	if n := a.requests(); n != seen {
		t.Errorf("the comet got %d requests", n-seen)
	}
}

// If a comet refuses a request before it has read all of it, the connection is not reused.
func TestFastPathEarlyAnswer(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	for name, pieces := range map[string][]string{
		"whole":     {"HTTP/1.1 413 No\r\nContent-Length: 2\r\n\r\n[]"},
		"in pieces": {"HTTP/1.1 413 No\r\nContent-Le", "ngth: 2\r\n\r\n[]"},
		"in chunks": {"HTTP/1.1 413 No\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n[]\r\n0\r\n\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			behind, rest, answered := make(chan string, 1), make(chan struct{}), make(chan struct{})
			b := scriptedOne(t, newScriptedComet(t, func(conn *net.TCPConn, br *bufio.Reader, _ string, length int) bool {
				if length < 1000 {
					io.CopyN(io.Discard, br, int64(length))
					_, err := io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n[{}]\n")
					return err == nil
				}
				for i, piece := range pieces {
					if i > 0 {
						<-rest
					}
					io.WriteString(conn, piece)
				}
				<-answered // read earlier, the request might be whole before the answer comes
				all, _ := io.ReadAll(br)
				behind <- string(all)
				return false
			}))
			conn := b.connection()
			conn.SetDeadline(time.Now().Add(20 * time.Second))
			br := bufio.NewReader(conn)
			io.WriteString(conn, rawRequest(publishBody("1", "x")))
			httpAnswer(t, br)
			small := make(chan int, len(b.fast.loops))
			b.fast.postToLoops(func(l *fastLoop) {
				n := 0
				for _, p := range l.pools {
					for _, w := range p.Idle {
						_ = w.Sock.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF, 1) })
						n++
					}
				}
				small <- n
			})
			n := 0
			for range b.fast.loops {
				n += <-small
			}
			if n == 0 {
				t.Fatal("no idle connection")
			}
			big := `[{"channel":"/a","data":"` + strings.Repeat("y", maxFastBody-100) + `"}]`
			io.WriteString(conn, rawRequest(big))
			if len(pieces) > 1 {
				b.until("the first piece was read", func() bool {
					found := make(chan bool, len(b.fast.loops))
					b.fast.postToLoops(func(l *fastLoop) {
						some := false
						for _, p := range l.pools {
							some = some || (p.First != nil && p.First.State == upstream.ConnReceiving)
						}
						found <- some
					})
					some := false
					for range b.fast.loops {
						some = <-found || some
					}
					return some
				})
			}
			close(rest)
			_, body := httpAnswer(t, br)
			close(answered)
			if body != "[]" {
				t.Fatalf("answered %q", body)
			}
			for range 3 {
				io.WriteString(conn, rawRequest(publishBody("2", "x")))
				if _, body := httpAnswer(t, br); body != "[{}]\n" {
					t.Fatalf("the next is answered %q", body)
				}
			}
			select {
			case got := <-behind:
				if !strings.HasPrefix(big, got) {
					t.Errorf("behind the answer came %.100q", got[len(strings.TrimLeft(got, "y")):])
				}
			case <-time.After(10 * time.Second):
				t.Error("the connection is kept")
			}
		})
	}
}
