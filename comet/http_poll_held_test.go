package comet

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/comet/internal/park"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// parked counts the connections that wait in the poller: with a held connect, and without.
func (f *fixture) parked() (polls, resting int) {
	if err := f.conns.ConsistencyCheck(); err != nil {
		f.tb.Error(err)
	}
	n := f.conns.Stats()
	return n.Held, n.Idle
}

// oneByOne keeps a second buffer from reading ahead.
type oneByOne struct{ r io.Reader }

func (o oneByOne) Read(p []byte) (int, error) { return o.r.Read(p[:1]) }

var (
	date       = regexp.MustCompile(`Date: [^\r]*`)
	connection = regexp.MustCompile(`Connection: [^\r]*\r\n`)
)

// A client cannot tell a parked connect from one that is not: each byte is the same,
// however it is sent and however it ends.
func TestParkedAnswers(t *testing.T) {
	t.Parallel()
	requests := map[string]string{
		"plain":    post("", connectBody),
		"origin":   post("Origin: https://a.example\r\n", connectBody),
		"close":    post("Connection: close\r\n", connectBody),
		"jsonp":    "GET /cometd?jsonp=cb&message=" + connectBody + " HTTP/1.1\r\nHost: x\r\nOrigin: https://a.example\r\n\r\n",
		"1.0":      strings.Replace(post("", connectBody), "HTTP/1.1", "HTTP/1.0", 1),
		"1.0 kept": strings.Replace(post("Connection: keep-alive\r\n", connectBody), "HTTP/1.1", "HTTP/1.0", 1),
		"chunked":  "POST /cometd HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n%CHUNK",
		"continue": post("Expect: 100-continue\r\n", connectBody),
	}
	for how, request := range requests {
		for ending := range endings {
			t.Run(how+", "+ending, func(t *testing.T) {
				t.Parallel()
				var want string
				testenv.Run(t, func(t *testing.T) { want = answerTo(t, request, ending) })
				mustBe(t, answerTo(t, request, ending), want)
			})
		}
	}
}

// endings are the ways in which a held connect ends.
var endings = map[string]func(f *fixture, id, other string){
	"message": func(f *fixture, _, other string) { publish(f, other, "/b", `"\u2028"`) },
	"replaced": func(f *fixture, id, _ string) {
		f.post(id, `[{"channel":"/meta/connect","clientId":"%","advice":{"timeout":0}}]`)
	},
	"disconnected": func(f *fixture, id, _ string) { f.post(id, `[{"channel":"/meta/disconnect","clientId":"%"}]`) },
	"dropped":      func(f *fixture, id, _ string) { f.DropSession(id) },
	"timeout":      func(f *fixture, id, _ string) { s := f.session(id); s.endConnectIfHeld(s.heldNow(), outcomeTimeout) },
	"leaving":      func(f *fixture, _, _ string) { f.stop() },
}

// answerTo returns the whole answer to a held connect, without the parts that vary.
func answerTo(t *testing.T, request, ending string) string {
	f := start(t, func(c *Config) {
		c.Origins = []string{"*"}
		liftTimeouts(c) // also in virtual time, since the answer names Timeout
	})
	id, other := f.connected("/b"), f.connected()
	conn, r := f.raw()
	body := strings.ReplaceAll(connectBody, "%", id)
	text := strings.ReplaceAll(request, "%CHUNK", fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(body), body))
	text = strings.ReplaceAll(text, connectBody, body)
	text = regexp.MustCompile(`Content-Length: \d+`).ReplaceAllString(text, fmt.Sprintf("Content-Length: %d", len(body)))
	io.WriteString(conn, text)
	f.waitHeld(id)
	f.waitParked(1)
	endings[ending](f, id, other)
	got, _ := hear(t, r)
	got = strings.ReplaceAll(date.ReplaceAllString(got, "Date"), id, "%")
	if ending == "leaving" {
		// Unparked, it is a matter of luck whether the end is announced.
		return connection.ReplaceAllString(got, "")
	}
	if strings.Contains(got, "Connection: close") {
		if rest, err := io.ReadAll(r); len(rest) > 0 || err != nil {
			t.Errorf("not closed: %q %v", rest, err)
		}
		return got
	}
	io.WriteString(conn, post("", `[]`))
	if _, body := hear(t, r); body != "[]" {
		t.Errorf("the next request: %s", body)
	}
	return got
}

func (s *session) heldNow() *heldConnect {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held
}

// A parked connect needs no goroutine.
func TestParkedCostsNoGoroutine(t *testing.T) {
	testenv.NeedLinux(t, testenv.Epoll)
	for name, begin := range map[string]func(*testing.T) *fixture{
		"plain": func(t *testing.T) *fixture { return start(t, nil) },
		"TLS":   func(t *testing.T) *fixture { return startTLS(t, nil).fixture },
	} {
		t.Run(name, func(t *testing.T) { testParkedCostsNoGoroutine(t, begin(t)) })
	}
}

func testParkedCostsNoGoroutine(t *testing.T, f *fixture) {
	defer f.stop()
	const n = 50
	ids := make([]string, n)
	for i := range ids {
		ids[i] = f.connected("/b")
	}
	publisher := f.connected()
	f.client.CloseIdleConnections()
	before := runtime.NumGoroutine()
	readers := make([]*bufio.Reader, n)
	for i, id := range ids {
		conn, r := f.raw()
		rawConnect(t, conn, id)
		readers[i] = r
		f.waitParked(i + 1) // one by one: fasthttp starts a worker for each that it serves at the same time
	}
	// fasthttp keeps a few that have nothing to do for ten seconds.
	eventually(t, "the end of their goroutines", func() bool { return runtime.NumGoroutine() < before+n/2 })
	publish(f, publisher, "/b", 1)
	for _, r := range readers {
		_, body := hear(t, r)
		mustHold(t, body, `"data":1`)
	}
	f.waitResting(n + 1)
	eventually(t, "the end of their goroutines", func() bool { return runtime.NumGoroutine() < before+n/2 })
}

// A client that hangs up while its connect is parked gets the next message with its
// next connect.
func TestParkedHangup(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.Hangups)
	for name, leave := range map[string]func(*net.TCPConn){
		"closed":           func(c *net.TCPConn) { c.Close() },
		"half":             func(c *net.TCPConn) { c.CloseWrite() },
		"reset":            func(c *net.TCPConn) { c.SetLinger(0); c.Close() },
		"after more bytes": func(c *net.TCPConn) { io.WriteString(c, "POST"); c.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := start(t, nil)
			id, other := f.connected("/b"), f.connected()
			conn, _ := f.raw()
			rawConnect(t, conn, id)
			f.waitParked(1)
			leave(conn.(*net.TCPConn))
			s := f.session(id)
			eventually(t, "the hang-up", func() bool { return s.heldNow() == nil })
			f.waitParked(0)
			publish(f, other, "/b", 1)
			mustHold(t, f.post(id, connectBody), `[{"channel":"/b","data":1},{"id":"9"`)
		})
	}
}

// No message is lost if a client hangs up while a request is pipelined behind its held connect.
func TestHangupBehindAParkedPoll(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.Hangups)
	f := start(t, nil)
	id, other := f.connected("/b"), f.connected()
	conn, _ := f.raw()
	io.WriteString(conn, post("", strings.ReplaceAll(connectBody, "%", id))+post("", `[]`))
	f.waitHeld(id)
	eventually(t, "the next request behind it", func() bool { return f.conns.Stats().Pipelined == 1 })
	conn.Close()
	s := f.session(id)
	eventually(t, "the hang-up", func() bool { return s.heldNow() == nil })
	publish(f, other, "/b", 1)
	mustHold(t, f.post(id, connectBody), `[{"channel":"/b","data":1},{"id":"9"`)
}

// Requests that were sent right behind a held connect wait for its answer, and
// nothing of them is lost.
func TestBehindAParkedPoll(t *testing.T) {
	t.Parallel()
	for name, split := range map[string]func(string) (with, later string){
		"whole":       func(next string) (string, string) { return next, "" },
		"in part":     func(next string) (string, string) { return next[:30], next[30:] },
		"in the body": func(next string) (string, string) { return next[:len(next)-3], next[len(next)-3:] },
		"afterwards":  func(next string) (string, string) { return "", next },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := start(t, nil)
			id, other, publisher := f.connected("/b"), f.connected("/c"), f.connected()
			conn, r := f.raw()
			with, later := split(post("", strings.ReplaceAll(`[{"channel":"/c","clientId":"%","data":2}]`, "%", id)))
			io.WriteString(conn, post("", strings.ReplaceAll(connectBody, "%", id))+with)
			f.waitHeld(id)
			if testenv.Linux {
				eventually(t, "parked", func() bool {
					n := f.conns.Stats()
					return n.Held+n.Pipelined == 1
				})
			}
			io.WriteString(conn, later)
			mustBe(t, f.post(other, `[{"channel":"/meta/connect","clientId":"%","id":"5","advice":{"timeout":20}}]`),
				`[{"id":"5","channel":"/meta/connect","successful":true,`+f.advised()+`}]`) // nothing was published yet
			publish(f, publisher, "/b", 1)
			_, body := hear(t, r)
			mustHold(t, body, `[{"channel":"/b","data":1},{"id":"9"`)
			_, body = hear(t, r)
			mustHold(t, body, `[{"channel":"/c","successful":true}]`)
			mustHold(t, f.post(other, connectBody), `"data":2`)
		})
	}
}

// A large answer is written for as long as the client keeps reading.
func TestParkedLargeAnswer(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.Epoll)
	for _, reads := range []bool{true, false} {
		t.Run(fmt.Sprint("read: ", reads), func(t *testing.T) {
			t.Parallel()
			if !reads {
				testenv.NeedRealTime(t)
			}
			f := start(t, func(c *Config) {
				c.MaxMessageSize, c.MaxQueueBytes = 32<<20, 64<<20
				if !reads {
					c.WriteTimeout = shortWriteTimeout
				}
			})
			id, other := f.connected("/b"), f.connected()
			conn := f.narrow()
			if reads {
				conn, _ = f.raw()
			}
			rawConnect(t, conn, id)
			f.waitParked(1)
			large := `"` + strings.Repeat("z", 4<<20) + `"`
			publish(f, other, "/b", large)
			conn.SetDeadline(time.Now().Add(patience)) // the upload does not count
			if !reads {
				f.waitParked(0)
				if overTLS(t) {
					return // what stands between learns of it when the client reads
				}
				eventually(t, "the connection closed", func() bool {
					_, err := conn.Write([]byte{' '}) // answered with a reset when the comet has closed
					return err != nil
				})
				return
			}
			f.waitParked(1) // still: the rest is being written
			r := bufio.NewReader(conn)
			var resp fasthttp.Response
			if err := resp.Read(r); err != nil {
				t.Fatal(err)
			}
			mustHold(t, string(resp.Body()[len(resp.Body())-400:]), `zz"},{"id":"9"`)
			io.WriteString(conn, post("", `[]`))
			_, body := hear(t, r)
			mustBe(t, body, "[]")
		})
	}
}

// Idle connections are closed without a response.
func TestRestEnds(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		conn, r := f.raw()
		io.WriteString(conn, post("", `[]`))
		hear(t, r)
		began := time.Now()
		conn.SetDeadline(began.Add(2 * f.cfg.IdleTimeout))
		mustEnd(t, r)
		if took := time.Since(began); took != f.cfg.IdleTimeout {
			t.Errorf("closed after %v, want %v", took, f.cfg.IdleTimeout)
		}
	})
}

// So are parked connections, whether or not they have had a request.
func TestParkedRestEnds(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.Epoll)
	t.Run("without a request", func(t *testing.T) {
		f := start(t, func(c *Config) {
			c.IdleTimeout = 50 * time.Millisecond
			c.SweepPeriod = 10 * time.Millisecond
		})
		_, r := f.raw()
		mustEnd(t, r)
		f.waitResting(0)
	})
	t.Run("after a request", func(t *testing.T) {
		f := start(t, nil)
		conn, r := f.raw()
		io.WriteString(conn, post("", `[]`))
		hear(t, r)
		f.waitResting(1)
		f.conns.CloseExpired(time.Now().Add(f.cfg.IdleTimeout + time.Second))
		mustEnd(t, r)
		f.waitResting(0)
	})
}

// mustEnd waits for the orderly end of a connection on which nothing more comes.
func mustEnd(t *testing.T, r io.Reader) {
	t.Helper()
	if rest, err := io.ReadAll(r); len(rest) > 0 || err != nil {
		t.Errorf("got %q and the error %v, want the end", rest, err)
	}
}

// A connection that was parked serves any request, including a WebSocket upgrade.
func TestAfterRest(t *testing.T) {
	t.Parallel()
	f := start(t, nil)
	conn, r := f.raw()
	f.waitResting(1)
	for range 3 {
		io.WriteString(conn, post("", `[]`)+post("", `[]`))
		hear(t, r)
		hear(t, r)
		f.waitResting(1)
	}
	dial := f.dial
	f.dial = func() (net.Conn, error) { return conn, nil }
	ws := f.ws()
	ws.say(`[{"channel":"/meta/handshake","id":"1"}]`)
	mustHold(t, ws.hear(), `"successful":true`)
	f.dial = dial
	f.waitResting(0)
}

// Parking works with the program's own fasthttp server, and keeps its settings.
func TestParkingForeignServer(t *testing.T) {
	t.Parallel()
	f := start(t, nil)
	ln, dial := listen(t)
	var active atomic.Int32
	server := &fasthttp.Server{
		Name: "theirs",
		Handler: func(ctx *fasthttp.RequestCtx) {
			ctx.Response.Header.Set("X-Theirs", "1")
			f.Handler(ctx)
		},
		ConnState: func(_ net.Conn, state fasthttp.ConnState) {
			if state == fasthttp.StateActive {
				active.Add(1)
			}
		},
	}
	served := make(chan error, 1)
	wrapped := f.Parking(server, ln)
	go func() { served <- server.Serve(wrapped) }()
	defer func() {
		ln.Close()
		<-served
	}()
	f.dial = dial
	id, other := f.connected("/b"), f.connected()
	conn, r := f.raw()
	rawConnect(t, conn, id)
	f.waitHeld(id)
	f.waitParked(1)
	publish(f, other, "/b", 1)
	text, _ := hear(t, r)
	mustHold(t, text, "Server: theirs\r\n", "X-Theirs: 1\r\n", `"data":1`)
	f.waitResting(2)
	if active.Load() == 0 {
		t.Error("its hook was not called")
	}
	limited := &fasthttp.Server{MaxConnsPerIP: 1}
	if f.Parking(limited, ln) != ln {
		t.Error("parks connections that the server counts")
	}
}

// A held connect whose connection is not watched any more is answered, and the
// connection closed.
func TestParkedEnded(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.Epoll)
	f := start(t, nil)
	id := f.connected("/b")
	conn, r := f.raw()
	rawConnect(t, conn, id)
	f.waitParked(1)
	s := f.session(id)
	s.endConnectIfHeld(s.heldNow(), outcomeClientGone)
	if text, _ := io.ReadAll(r); !strings.Contains(string(text), "Connection: close") {
		t.Errorf("%q", text)
	}
}

// Messages, timers, newer connects and other requests come in the very moments in
// which connects are parked, answered and given back: each client gets all messages,
// once and in order.
func TestParkingUnderFire(t *testing.T) {
	t.Parallel()
	f := start(t, func(c *Config) { c.SweepPeriod = 3 * time.Millisecond })
	publisher := f.connected()
	last := testenv.Clients(testenv.Rounds(160, 400))
	stop := make(chan struct{})
	var clients, publishing sync.WaitGroup
	for range 8 {
		id := f.connected("/b")
		clients.Go(func() { f.pollUntil(t, id, last) })
	}
	publishing.Go(func() {
		for i := 1; i <= last; i++ {
			publish(f, publisher, "/b", i)
			select {
			case <-stop:
				return
			case <-time.After(rand.N(3 * park.Delay)):
			}
		}
	})
	clients.Wait()
	close(stop)
	publishing.Wait()
	f.waitParked(0)
}

// pollUntil polls on two connections until the message last has come.
func (f *fixture) pollUntil(t *testing.T, id string, last int) {
	seen := 0
	heard := func(messages []int) {
		for _, m := range messages {
			if m != seen+1 {
				t.Errorf("%d after %d", m, seen)
			}
			seen = m
		}
	}
	answer := func(r *bufio.Reader) string {
		var resp fasthttp.Response
		if err := resp.Read(r); err != nil {
			t.Errorf("after %d: %v", seen, err)
		}
		return string(resp.Body())
	}
	a, ar := f.raw()
	b, br := f.raw()
	for seen < last && !t.Failed() {
		a.SetDeadline(deadline(t))
		b.SetDeadline(deadline(t))
		connect := fmt.Sprintf(`[{"channel":"/meta/connect","clientId":%q,"id":"9","advice":{"timeout":%d}}]`, id, 1+rand.IntN(20))
		behind := rand.IntN(4) == 0
		text := post("", connect)
		if behind {
			text += post("", `[]`)
		}
		if _, err := io.WriteString(a, text); err != nil {
			t.Error(err)
			return
		}
		if rand.IntN(3) == 0 {
			<-time.After(rand.N(2 * park.Delay))
			// A newer connect, which comes before the older one is answered or after.
			io.WriteString(b, post("", strings.Replace(connect, `"id":"9"`, `"id":"10"`, 1)))
			newer := make(chan string, 1)
			go func() { newer <- answer(br) }()
			// Which of them is the newer one for the comet is open, after all.
			one, other := carried(t, answer(ar)), carried(t, <-newer)
			if len(one) > 0 && len(other) > 0 && other[0] < one[0] {
				one, other = other, one
			}
			heard(one)
			heard(other)
		} else {
			heard(carried(t, answer(ar)))
		}
		if behind {
			if body := answer(ar); body != "[]" {
				t.Errorf("behind: %s", body)
			}
		}
		if rand.IntN(3) == 0 {
			<-time.After(rand.N(2 * park.Delay))
		}
	}
}

// carried are the messages in an answer; the empty one is that to a connect that was
// replaced.
func carried(t *testing.T, body string) (data []int) {
	if body == "" {
		return nil
	}
	var messages []struct {
		Channel string
		Data    int
	}
	if err := json.Unmarshal([]byte(body), &messages); err != nil {
		t.Errorf("%s: %v", body, err)
	}
	for _, m := range messages {
		if m.Channel == "/b" {
			data = append(data, m.Data)
		}
	}
	return data
}

// Clients that hang up in the very moments in which their connects are parked or
// answered lose at most what one answer carried, and leave nothing behind.
func TestHangupsUnderFire(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.Hangups)
	f := start(t, nil)

	publisher := f.connected()
	var clients sync.WaitGroup
	for range 8 {
		id := f.connected("/b")
		clients.Go(func() {
			for range testenv.Clients(testenv.Rounds(32, 80)) {
				conn, err := f.dial()
				if err != nil {
					t.Error(err)
					return
				}
				io.WriteString(conn, post("", strings.ReplaceAll(connectBody, "%", id)))
				<-time.After(rand.N(2 * park.Delay))
				if rand.IntN(2) == 0 {
					conn.(*net.TCPConn).SetLinger(0)
				}
				conn.Close()
				if rand.IntN(3) == 0 {
					publish(f, publisher, "/b", 1)
				}
			}
		})
	}
	clients.Wait()
	f.client.CloseIdleConnections()
	// The last requests may not have been read yet, so both are waited for; a connect that
	// is held for nobody stays for longer than that.
	eventually(t, "nothing left, and no connect held for nobody", func() bool {
		for _, s := range f.sessions.all() {
			if s.heldNow() != nil {
				return false
			}
		}
		n := f.conns.Stats()
		return n.Busy == 0 && n.Idle == 0
	})
}
