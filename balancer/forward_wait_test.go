package balancer

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Handshakes that no comet can take wait without a goroutine, and are served when one is
// back, each once and in its order.
func TestHandshakesWaitOnTheFastPath(t *testing.T) {
	testenv.NeedFiles(t)
	needsFastPath(t)
	cfg := longWaitConfig()
	cfg.HandshakeWait = time.Minute // connecting all clients over TLS can take seconds
	b, a := startWithoutComet(t, cfg)
	before, goroutines := a.requests(), runtime.NumGoroutine()
	const clients = 300
	var conns []io.ReadWriter
	for range clients {
		conn := b.dialDirect()
		conn.SetDeadline(time.Now().Add(2 * time.Minute))
		io.WriteString(conn, rawRequest(handshakeBody)+rawRequest(publishBody("2", "x")))
		conns = append(conns, conn)
	}
	b.until("all wait", func() bool { return b.numWaiting() == clients && b.fast.parked.Load() == clients })
	b.until("the goroutines have ended", func() bool { return runtime.NumGoroutine() < goroutines+clients/4 })
	a.start(a.addr)
	for _, conn := range conns {
		br := bufio.NewReader(conn)
		for _, id := range []string{`"id":"1"`, `"id":"2"`} {
			if _, got := httpAnswer(t, br); !strings.Contains(got, id) || !strings.Contains(got, `"successful":true`) {
				t.Fatalf("want %s, got %s", id, got)
			}
		}
	}
	if n := a.requests() - before; n != 2*clients {
		t.Errorf("the comet got %d requests, not %d", n, 2*clients)
	}
	if n := b.numWaiting(); n != 0 {
		t.Errorf("%d still wait", n)
	}
}

// At the connection limit, a waiting request is answered at once and its connection closed. A new connection is spared.
func TestWaitingMakesRoom(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := longWaitConfig()
		cfg.MaxConns = 3
		b, a := startWithoutComet(t, cfg)
		comes := func() net.Conn {
			conn := b.connection()
			conn.SetDeadline(time.Now().Add(20 * time.Second))
			return conn
		}
		var waiting []*bufio.Reader
		for n := range 2 {
			conn := comes()
			io.WriteString(conn, rawRequest(handshakeBody))
			waiting = append(waiting, bufio.NewReader(conn))
			b.until("it waits", func() bool { return b.numWaiting() == n+1 })
		}
		time.Sleep(evictionAge) // those who have just begun to wait are left alone, too
		fresh := []net.Conn{comes(), comes()}
		b.until("one is told", func() bool { // until it has its answer, a comet that is back would serve it
			return b.numWaiting() == 1 && b.scrape("answered_total", "reason=no_comet") == 1
		})
		a.start(a.addr)
		for _, conn := range fresh {
			io.WriteString(conn, rawRequest(handshakeBody))
			waiting = append(waiting, bufio.NewReader(conn))
		}
		told := 0
		for i, br := range waiting {
			res, got := httpAnswer(t, br)
			if strings.Contains(got, `"successful":true`) {
				continue
			}
			told++
			if i > 1 || !res.Close || !strings.Contains(got, "503::no_comet") {
				t.Errorf("client %d is answered %v %s", i+1, res.Header, got)
			}
			if rest, err := br.ReadByte(); err != io.EOF {
				t.Errorf("its connection goes on: %v %v", rest, err)
			}
		}
		if n := b.connLimiter.len(); told != 1 || n != 3 {
			t.Errorf("%d were told, %d places are taken", told, n)
		}
	})
}

// A request that is evicted while it waits for its turn does not go on to wait for a comet.
func TestEvictedRequestWaitsNoMore(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := longWaitConfig()
		cfg.MaxConns, cfg.RequestsPerIP = 1, 1
		cfg.Limits.RetryMin, cfg.Limits.RetryMax = 5*time.Second, 5*time.Second
		b, _ := startWithoutComet(t, cfg)
		for taken := true; taken; { // its turn is in more than 2 s
			_, taken = b.admission.reserveRequest(b.live.conf(), netip.MustParseAddr("127.0.0.1"), 2*time.Second)
		}
		conn := b.connection()
		conn.SetDeadline(time.Now().Add(20 * time.Second))
		io.WriteString(conn, rawRequest(handshakeBody))
		b.until("it waits", func() bool { return b.numWaiting() == 1 })
		time.Sleep(evictionAge) // newer requests are not evicted
		began := time.Now()
		b.connection()
		if _, got := httpAnswer(t, bufio.NewReader(conn)); !strings.Contains(got, `"successful":false`) {
			t.Errorf("answered %s", got)
		}
		if took := time.Since(began); took > maxWait/2 {
			t.Errorf("answered after %v", took)
		}
	})
}

// A stopping balancer answers the waiting requests.
func TestWaitingEndsWithTheBalancer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, _ := startWithoutComet(t, longWaitConfig())
		done := make(chan *httpResult)
		go func() { got, _ := b.do(http.MethodPost, "/cometd", handshakeBody); done <- got }()
		b.until("it waits", func() bool { return b.numWaiting() == 1 })
		began := time.Now()
		go b.stop()
		if got := <-done; got == nil || !got.one(t).advises("handshake") || time.Since(began) > maxWait/2 {
			t.Errorf("%+v after %v", got, time.Since(began))
		}
	})
}

// Waits are shorter than the clients' timeouts, and have jitter.
func TestRefusalDeadline(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Comets = []string{"http://a"}
	conf := liveOf(t, cfg).current.Load()
	began, seen := time.Now(), map[time.Duration]bool{}
	for range 100 {
		rq := &request{conf: conf, wait: waitState{arrived: began}}
		wait := rq.refusalDeadline(cfg.Limits.Hold).Sub(began)
		if wait < 4*time.Second || wait > 7*time.Second || rq.refusalDeadline(cfg.Limits.Hold).Sub(began) != wait {
			t.Fatalf("waits %v", wait)
		}
		seen[wait] = true
		if most := rq.refusalDeadline(time.Minute).Sub(began); most > maxWait || most <= maxWait-time.Second {
			t.Fatalf("waits %v", most)
		}
		rq.Upgrade = true
		if most := rq.refusalDeadline(cfg.Limits.Hold).Sub(began); most > maxUpgradeWait || most <= maxUpgradeWait-time.Second {
			t.Fatalf("an upgrade waits %v", most)
		}
		rq = &request{conf: conf, wait: waitState{arrived: began}, subscribes: true}
		if most := rq.refusalDeadline(0).Sub(began); most > maxWait || most <= maxWait-time.Second {
			t.Fatalf("a subscribe waits %v", most)
		}
	}
	if len(seen) < 50 {
		t.Errorf("only %d different times", len(seen))
	}
}

// A subscribe waits for a comet like a handshake, since nobody repeats it when it is
// refused; a publish is told sooner.
func TestSubscribesWait(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.Limits.RetryMin, cfg.Limits.RetryMax = time.Minute, time.Minute
		b, a := startWithoutComet(t, cfg)
		done := make(chan *httpResult)
		go func() {
			got, _ := b.do(http.MethodPost, "/cometd", `[{"id":"1","channel":"/meta/subscribe","clientId":"x","subscription":"/x"}]`)
			done <- got
		}()
		b.until("it waits", func() bool { return b.numWaiting() == 1 })
		if r := b.post(publishBody("2", "x")).one(t); r.Error != "503::no_comet" {
			t.Errorf("a publish: %+v", r)
		}
		a.start(a.addr)
		if r := (<-done).one(t); r.failed() {
			t.Errorf("%+v", r)
		}
	})
}

// Faye's client retries by itself, and must not be advised to handshake.
func TestFayeIsRefused(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, _ := startWithoutComet(t, quickConfig())
		for types, reconnect := range map[string]string{
			`"in-process","websocket","long-polling"`: "retry", `"eventsource","long-polling"`: "retry",
			`"websocket","long-polling","callback-polling"`: "handshake",
		} {
			r := b.post(`[{"id":"1","channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":[` + types + `]}]`).one(t)
			if !r.failed() || !r.advises(reconnect) {
				t.Errorf("%s: %+v", types, r)
			}
		}
	})
}

// If comets return after the balancer has accepted a WebSocket itself, its first message gets no reply before the
// close, so that the client resends it. A handshake is refused with the advice to retry.
func TestLateMessageOnASocketWithoutComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, a := startWithoutComet(t, quickConfig())
		begins := b.dial("/cometd")
		defer begins.Close()
		subscribe := `[{"id":"1","channel":"/meta/subscribe","clientId":"x","subscription":"/x"}]`
		for _, back := range []bool{false, true} {
			conn := b.dial("/cometd")
			if back {
				a.start(a.addr)
				b.untilState(a, lifecycle.Healthy)
			}
			if err := conn.WriteMessage(websocket.TextMessage, []byte(subscribe)); err != nil {
				t.Fatal(err)
			}
			_, frame, err := conn.ReadMessage()
			if (back && !websocket.IsCloseError(err, 1013)) || (!back && !strings.Contains(string(frame), "402::session_unknown")) {
				t.Errorf("a comet is back: %v: %s, %v", back, frame, err)
			}
			conn.Close()
		}
		if err := begins.WriteMessage(websocket.TextMessage, []byte(handshakeBody)); err != nil {
			t.Fatal(err)
		}
		if _, frame, err := begins.ReadMessage(); !strings.Contains(string(frame), `"reconnect":"handshake"`) {
			t.Errorf("a handshake: %s, %v", frame, err)
		}
	})
}

func TestNoComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, _ := startWithoutComet(t, quickConfig())
		for _, body := range []string{handshakeBody, connectBody("1", "unknown"), publishBody("1", "unknown")} {
			r := b.post(body).one(t)
			if r.ID != "1" || !r.failed() || r.Error != "503::no_comet" {
				t.Fatalf("%s: %+v", body, r)
			}
			if (body != handshakeBody && r.Advice != nil) || (body == handshakeBody && !r.advises("handshake")) {
				t.Errorf("%s: advice %+v", body, r.Advice)
			}
		}
		got := b.get("/index.html")
		if got.status != http.StatusServiceUnavailable || got.header.Get("Retry-After") == "" || strings.Contains(got.body, "<") {
			t.Errorf("a page: %d %v %s", got.status, got.header, got.body)
		}
		if got := b.post("garbage"); got.status != http.StatusServiceUnavailable {
			t.Errorf("garbage: %d %s", got.status, got.body)
		}
	})
}

// A request that finds no comet waits for one.
func TestRequestsAreHeld(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.Limits.Hold = time.Minute
		b, a := startWithoutComet(t, cfg)
		before := a.requests()
		var wg sync.WaitGroup
		var replies [3]parsedReply
		var page *httpResult
		for i := range replies {
			wg.Go(func() { replies[i] = b.post(handshakeBody).one(t) })
		}
		wg.Go(func() { page = b.get("/page") })
		b.until("they wait", func() bool { return b.numWaiting() == 4 })
		a.start(a.addr)
		wg.Wait()
		for _, r := range replies {
			if r.failed() {
				t.Errorf("%+v", r)
			}
		}
		if page.status != 200 || a.requests() != before+4 {
			t.Errorf("a page: %d; %d requests", page.status, a.requests())
		}
	})
}

// The poll of a lost session waits until there is a comet to handshake with, or its time is up. The client's other
// messages are answered at once.
func TestLostSessionWithoutComet(t *testing.T) {
	t.Parallel()
	lost := func(t *testing.T, hold time.Duration) (*testBalancer, *fakeComet, string) {
		a, other := newFakeComet(t, "a", answerOK), newFakeComet(t, "b", answerOK)
		cfg := quickConfig()
		cfg.Limits.Hold = hold
		b := runBalancer(t, cfg, gossipOf(a, other))
		a.kill()
		other.kill()
		b.untilState(a, lifecycle.Down)
		b.untilState(other, lifecycle.Down)
		return b, other, a.clientID()
	}
	told := func(t *testing.T, r parsedReply) {
		t.Helper()
		if r.ID != "1" || !r.failed() || r.Error != "402::session_unknown" || !r.advises("handshake") {
			t.Fatalf("%+v", r)
		}
	}
	t.Run("none comes", func(t *testing.T) {
		testenv.Run(t, func(t *testing.T) {
			const hold = 200 * time.Millisecond
			b, _, id := lost(t, hold)
			for range 3 {
				began := time.Now()
				told(t, b.post(connectBody("1", id)).one(t))
				if took := time.Since(began); took < hold {
					t.Errorf("it waited %v", took)
				}
			}
		})
	})
	t.Run("one comes", func(t *testing.T) {
		testenv.Run(t, func(t *testing.T) {
			b, other, id := lost(t, time.Minute)
			done := make(chan *httpResult)
			go func() { got, _ := b.do(http.MethodPost, "/cometd", connectBody("1", id)); done <- got }()
			b.until("it waits", func() bool { return b.numWaiting() == 1 })
			got := b.post(publishBody("2", id)).one(t)
			if got.Error != "402::session_unknown" || got.Advice != nil {
				t.Errorf("a publish: %+v", got)
			}
			select {
			case got := <-done:
				t.Fatalf("it did not wait: %+v", got)
			default:
			}
			other.start(other.addr)
			told(t, (<-done).one(t))
		})
	})
	t.Run("the balancer stops", func(t *testing.T) {
		testenv.Run(t, func(t *testing.T) {
			b, _, id := lost(t, time.Minute)
			done := make(chan *httpResult)
			go func() { got, _ := b.do(http.MethodPost, "/cometd", connectBody("1", id)); done <- got }()
			b.until("it waits", func() bool { return b.numWaiting() == 1 })
			go b.stop()
			told(t, (<-done).one(t))
		})
	})
}

// A poll that was held for long waits all the same when its comet, the last one, dies.
func TestHeldPollWaitsForAComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var held atomic.Int32
		a := newFakeComet(t, "a", nil)
		a.serve(holdConnects(&a, &held))
		other := newFakeComet(t, "b", answerOK)
		other.kill()
		const hold = 300 * time.Millisecond
		cfg := quickConfig()
		cfg.Limits.Hold = hold
		b := runBalancer(t, cfg, gossipOf(a, other))
		b.untilState(other, lifecycle.Down)
		done := make(chan *httpResult)
		go func() { got, _ := b.do(http.MethodPost, "/cometd", connectBody("1", a.clientID())); done <- got }()
		b.until("it is held", func() bool { return held.Load() == 1 })
		time.Sleep(hold) // the poll must be older than Hold
		a.kill()
		b.untilState(a, lifecycle.Down)
		other.start(other.addr)
		r := (<-done).one(t)
		if r.Error != "402::session_unknown" || !r.advises("handshake") {
			t.Errorf("%+v", r)
		}
	})
}

// A balancer that does not know its comets yet declares no session lost.
func TestNotReady(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", answerOK)
		members := gossipOf(a)
		members.done = make(chan struct{})
		cfg := quickConfig()
		cfg.Limits.Hold = time.Minute
		b, err := New(cfg, members)
		if err != nil {
			t.Fatal(err)
		}
		r := startBalancer(t, b)
		done := make(chan parsedReply)
		go func() { done <- r.post(connectBody("1", a.clientID())).one(t) }()
		r.until("it waits", func() bool { return r.numWaiting() > 0 })
		if r.Ready() {
			t.Error("ready before the gossip is")
		}
		close(members.done)
		if got := <-done; got.failed() {
			t.Errorf("%+v", got)
		}
		if !r.Ready() {
			t.Error("not ready")
		}
	})
}

// An upgrade that finds no comet is accepted, answered in Bayeux, and closed with
// 1013: after a refusal CometD's client would stay with long-polling.
func TestUpgradeWithoutComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, _ := startWithoutComet(t, quickConfig())
		conn, resp, err := socketDialer(t).Dial("ws://"+b.addr+"/cometd", http.Header{"Origin": {"https://other.example"}})
		if err != nil {
			t.Fatalf("%v %+v", err, resp)
		}
		defer conn.Close()
		if err := conn.WriteMessage(websocket.TextMessage, []byte(handshakeBody)); err != nil {
			t.Fatal(err)
		}
		_, frame, err := conn.ReadMessage()
		if err != nil || !strings.Contains(string(frame), `"503::no_comet"`) || !strings.Contains(string(frame), `"reconnect":"handshake"`) {
			t.Fatalf("%v %s", err, frame)
		}
		if _, _, err = conn.ReadMessage(); !websocket.IsCloseError(err, 1013) {
			t.Errorf("end: %v", err)
		}
		conn.Close()
		b.until("the socket is gone", func() bool { return b.clients.len() == 0 && b.ownSockets.Load() == 0 })
		// Of other paths it is a plain 503.
		_, resp, err = socketDialer(t).Dial("ws://"+b.addr+"/other", nil)
		if err == nil || resp == nil || resp.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("another path: %v %+v", err, resp)
		}
	})
}

// An upgrade waits for a comet like everything else.
func TestUpgradeIsHeld(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.Limits.Hold = time.Minute
		b, a := startWithoutComet(t, cfg)
		a.serve(echoSocket)
		done := make(chan error)
		go func() {
			conn, _, err := socketDialer(t).Dial("ws://"+b.addr+"/cometd", nil)
			if err == nil {
				err = echoes(conn, "hello")
				conn.Close()
			}
			done <- err
		}()
		b.until("it waits", func() bool { return b.numWaiting() == 1 })
		a.start(a.addr)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// One that holds nothing and sends nothing is a connection like another.
func TestSilentUpgradeWithoutComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, _ := startWithoutComet(t, quickConfig())
		conn, _, err := socketDialer(t).Dial("ws://"+b.addr+"/cometd", nil)
		if err != nil {
			t.Fatal(err)
		}
		resetConn(conn.NetConn())
		b.until("the socket is gone", func() bool { return b.clients.len() == 0 && b.ownSockets.Load() == 0 })
	})
}
