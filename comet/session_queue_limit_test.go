package comet

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The total size of all queues is limited, and delivery frees it.
func TestBacklogOfAllSessions(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) {
			c.MaxMessageSize, c.MaxQueueBytes, c.MaxTotalQueueBytes = 64<<10, 64<<10, 64<<10
		})
		var ids []string
		for range 3 {
			ids = append(ids, f.connected("/b"))
		}
		other := f.connected()
		data := `"` + strings.Repeat("z", 8<<10) + `"`
		for i := 0; f.drops(DropTotalBytes) == 0; i++ {
			if i == 100 {
				t.Fatal("never cut")
			}
			publish(f, other, "/b", data)
			if held := f.Server.backlog.bytes.Load(); held > 64<<10 {
				t.Fatalf("%d bytes wait", held)
			}
		}
		if f.Sessions() == len(ids)+1 || f.cutsBy(DropTotalBytes) == 0 {
			t.Error("nobody was cut")
		}
		for _, id := range ids {
			f.post(id, connectBody) // answered at once: with what waits, or with 402
		}
		if held := f.Server.backlog.bytes.Load(); held != 0 {
			t.Errorf("%d bytes are held by nobody", held)
		}
	})
}

// A peer's queue counts towards the total, but the limit does not cut the peer. Short queues do not count.
func TestBacklogStepsAndPeers(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.MaxTotalQueueBytes = c.MaxQueueBytes })
		peer, small := f.newSession("p", true), f.newSession("x", false)
		peer.acceptHandshake(longPolling)
		small.acceptHandshake(longPolling)
		big := &outgoing{json: make([]byte, 2<<20)}
		for range 3 {
			if why, ok := peer.enqueue(big); !ok {
				t.Fatalf("peer: %s", why)
			}
		}
		if why, ok := small.enqueue(&outgoing{json: make([]byte, backlogStep-1)}); !ok {
			t.Errorf("a short one: %s", why)
		}
		if why, ok := small.enqueue(&outgoing{json: make([]byte, backlogStep)}); ok || why != DropTotalBytes {
			t.Errorf("one more: %s, %v", why, ok)
		}
		peer.end(eventEnd, true, nil)
		if why, ok := small.enqueue(&outgoing{json: make([]byte, backlogStep)}); !ok {
			t.Errorf("with room again: %s", why)
		}
		small.end(eventEnd, true, nil)
	})
}

// With the policy "drop" the session lives on without the message.
func TestFullQueueDrops(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.MaxQueue, c.FullQueue = 2, FullQueueDrop })
		id, other := f.connected("/b"), f.connected()
		for i := range 5 {
			publish(f, other, "/b", i)
		}
		if n := f.drops(DropQueueMessages); n != 3 || f.Sessions() != 2 || f.cutsBy(DropQueueMessages) != 0 {
			t.Errorf("%v drops, %d sessions", n, f.Sessions())
		}
		mustHold(t, f.post(id, connectBody), `[{"channel":"/b","data":0},{"channel":"/b","data":1},{"id":"9"`)
		publish(f, other, "/b", 7)
		mustHold(t, f.post(id, connectBody), `[{"channel":"/b","data":7},{"id":"9"`)
		if err := f.Session(id).Deliver("/b", 1); err != nil {
			t.Error(err)
		}
		f.Session(id).Deliver("/b", 2)
		delivered := testutil.ToFloat64(f.stats.deliveries)
		if err := f.Session(id).Deliver("/b", 3); !errors.Is(err, ErrFull) {
			t.Errorf("a full queue: %v", err)
		}
		if n := testutil.ToFloat64(f.stats.deliveries) - delivered; n != 0 {
			t.Errorf("%v deliveries counted of what was dropped", n)
		}
	})
}

// The queue of an ended session leaves the total, even if it is never delivered.
func TestBacklogOfTheEnded(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		id := f.connected("/b")
		publish(f, f.connected(), "/b", `"`+strings.Repeat("z", 8<<10)+`"`)
		if f.Server.backlog.bytes.Load() == 0 {
			t.Fatal("nothing waits")
		}
		f.DropSession(id)
		if n := f.Server.backlog.bytes.Load(); n != 0 {
			t.Errorf("%d bytes are held by nobody", n)
		}
	})
}

// Each answer repeats the unacknowledged messages. Unread answers on many connections stay within MaxTotalQueueBytes.
func TestAnswersThatNobodyReads(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const limit = 8 << 20
		f := start(t, func(c *Config) { c.MaxTotalQueueBytes = limit })
		id, other := f.acking(), f.connected()
		data := `"` + strings.Repeat("z", 60<<10) + `"`
		for range 29 {
			publish(f, other, "/b", data)
		}
		var conns []net.Conn
		for range 12 { // of 1.7 MiB each, of which a connection takes a seventh
			conn := f.narrow()
			sendPost(conn, strings.ReplaceAll(acked(0, `"timeout":0`), "%", id))
			if _, err := conn.Read(make([]byte, 1)); err != nil { // a newer one would leave it without messages
				t.Fatal(err)
			}
			conns = append(conns, conn)
		}
		eventually(t, "an answer without room", func() bool { return f.session(id) != nil && f.closedOne(conns) })
		if n := f.Server.backlog.bytes.Load(); n > limit || n < limit/2 {
			t.Errorf("%d bytes are held", n)
		}
		if n := f.drops(DropTotalBytes); n != 0 {
			t.Errorf("%v messages are lost although they come again", n)
		}
		for _, conn := range conns {
			conn.Close()
		}
		own := int64(f.session(id).mailbox.Bytes()) / backlogStep * backlogStep
		eventually(t, "given back", func() bool { return f.Server.backlog.bytes.Load() == own })
	})
}

// closedOne tells whether a connection was closed by the comet.
func (f *fixture) closedOne(conns []net.Conn) bool {
	for _, conn := range conns {
		if _, err := conn.Write([]byte{' '}); err != nil {
			return true
		}
	}
	return false
}

func sendPost(conn net.Conn, body string) { conn.Write([]byte(post("", body))) }

// A parked connect's answer is dropped if the backlog has no room, and its messages are counted as lost.
func TestParkedAnswerWithoutRoom(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.Epoll)
	f := start(t, nil)
	id := f.connected()
	conn := f.narrow()
	sendPost(conn, strings.ReplaceAll(connectBody, "%", id))
	f.waitParked(1)
	others := f.Server.backlog.max
	f.Server.backlog.bytes.Add(others)
	session := f.session(id)
	session.mu.Lock()
	session.putSilently(&outgoing{json: make([]byte, 2<<20)})
	session.wakeDeliveryLocked()
	session.mu.Unlock()
	eventually(t, "the connection closed", func() bool { return f.closedOne([]net.Conn{conn}) })
	if n := f.drops(DropTotalBytes); n != 1 {
		t.Errorf("%v messages are counted", n)
	}
	if n := f.Server.backlog.bytes.Load(); n != others {
		t.Errorf("%d bytes are held by nobody", n-others)
	}
	f.Server.backlog.bytes.Add(-others)
}

// A client that stops reading delays nobody, is cut when its queue is full, and
// learns so when it comes back.
func TestFrozenReader(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) { testFrozenReader(t) })
}

// Two publishers may find the same queue full at once.
func TestOverflowIsCountedOnce(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := startSweeper(t, nil)
		session := shake(t, s)
		for range 2 {
			s.endOverflowedSession(session, DropQueueBytes)
		}
		if n := counter(s.stats.cuts, string(DropQueueBytes)); n != 1 {
			t.Errorf("%v cuts are counted, want 1", n)
		}
	})
}

// testFrozenReader returns how long the slowest message to another client took.
func testFrozenReader(t *testing.T) (slowest time.Duration) {
	f := start(t, func(c *Config) {
		c.MaxQueueBytes = 1 << 20
		c.MaxQueue = 1 << 20
		c.WriteTimeout = time.Hour
		c.WebSocketPermessageDeflate = false
	})
	frozen := f.ws().shake("/b")
	c := f.ws().shake("/b")
	publisher := f.connected()
	data := `"` + strings.Repeat("z", 32<<10) + `"`
	for i := 0; f.drops(DropQueueBytes) == 0; i++ {
		if i == 2000 {
			t.Fatal("never cut")
		}
		began := time.Now()
		publish(f, publisher, "/b", data)
		mustBe(t, c.hear(), `[{"channel":"/b","data":`+data+`}]`)
		slowest = max(slowest, time.Since(began))
	}
	if f.drops(DropQueueBytes) < 1<<20/(33<<10)-3 { // less those that were being written
		t.Errorf("only %v messages counted", f.drops(DropQueueBytes))
	}
	mustHold(t, f.post(frozen.id, connectBody), "402::session_unknown")
	eventually(t, "its socket gone", func() bool { return len(f.sockets()) == 1 })
	return slowest
}

// A socket that takes nothing for the write timeout is closed; its session goes
// on elsewhere with what it had not got.
func TestWriteTimeout(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		if !testenv.Virtual(t) {
			testenv.NeedRealTime(t)
		}
		f := start(t, func(c *Config) {
			c.WriteTimeout = shortWriteTimeout
			c.MaxQueueBytes = 64 << 20
			c.WebSocketPermessageDeflate = false
			c.MaxQueue = 1 << 20
		})
		frozen := f.ws().shake("/b")
		publisher := f.connected()
		data := `"` + strings.Repeat("z", 32<<10) + `"`
		s, n := f.session(frozen.id), 0
		for ; len(f.sockets()) > 0; n++ {
			if n == 2000 {
				t.Fatal("never closed")
			}
			publish(f, publisher, "/b", data)
			eventually(t, "the socket takes more, or is closed", func() bool {
				closed := len(f.sockets()) == 0
				s.mu.Lock()
				defer s.mu.Unlock()
				return closed || s.mailbox.Bytes() < 8*len(data)
			})
		}
		frozen.SetReadDeadline(time.Now().Add(patience))
		heard := 0
		for {
			if _, _, err := frozen.ReadMessage(); err != nil {
				break
			}
			heard++
		}
		body := f.post(frozen.id, `[{"channel":"/meta/connect","clientId":"%","advice":{"timeout":0}}]`)
		if rest := strings.Count(body, data); heard+rest != n || rest == 0 {
			t.Errorf("%d published, %d heard on the socket, %d afterwards", n, heard, rest)
		}
	})
}

// A client that polls and never comes back is cut by count.
func TestQueueLimit(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.MaxQueue = 3 })
		id, publisher := f.connected("/b"), f.connected()
		for i := range 3 {
			publish(f, publisher, "/b", i)
		}
		if f.drops(DropQueueMessages) != 0 || f.Sessions() != 2 {
			t.Fatal("cut too early")
		}
		publish(f, publisher, "/b", 3)
		if n := f.drops(DropQueueMessages); n != 4 || f.Sessions() != 1 {
			t.Errorf("%v drops, %d sessions", n, f.Sessions())
		}
		mustHold(t, f.post(id, connectBody), "402::session_unknown", `"reconnect":"handshake"`)
	})
}

// A client that asks without listening is slowed down, not served without limit.
func TestAskingWithoutListening(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		server, client := net.Pipe()
		defer client.Close()
		k := newSocket(testServer(t, time.Hour), server, false, callerBrowser)
		frame := make([]byte, replyLimit)
		k.queueFrame(frame)
		k.queueFrame(frame)
		k.queueFrame(frame)
		free := make(chan struct{})
		go func() { k.waitWhileReaderPaused(); close(free) }()
		buf := make([]byte, replyLimit)
		for range 2 {
			synctest.Wait()
			select {
			case <-free:
				t.Fatal("not throttled")
			default:
			}
			for n := 0; n < replyLimit; {
				m, err := client.Read(buf[n:])
				if err != nil {
					t.Fatal(err)
				}
				n += m
			}
		}
		receive(t, "the end of the throttling", free)
		k.abort()
	})
}

// Two publishes of one publisher arrive in their order at every subscriber, over
// every transport.
func TestOrder(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		f := start(t, nil)
		const messages = 1000
		type subscriber struct {
			name string
			next func() string // the next messages
		}
		socket, poller := f.ws().shake("/b/*"), f.connected("/b/c")
		subscribers := []subscriber{
			{"websocket", socket.hear},
			{"long-polling", func() string { return f.post(poller, connectBody) }},
		}
		publisher := f.ws().shake()
		go func() {
			for i := range messages {
				publisher.WriteMessage(1, []byte(fmt.Sprintf(`[{"channel":"/b/c","clientId":%q,"data":%d}]`, publisher.id, i)))
			}
		}()
		go func() {
			for {
				if _, _, err := publisher.ReadMessage(); err != nil {
					return
				}
			}
		}()
		for _, s := range subscribers {
			for next := 0; next < messages; {
				for part := range strings.SplitSeq(s.next(), `"data":`) {
					var n int
					if _, err := fmt.Sscanf(part, "%d", &n); err != nil {
						continue
					}
					if n != next {
						t.Fatalf("%s: %d came where %d was due", s.name, n, next)
					}
					next++
				}
			}
		}
	})
}

// If a session is cut while its connect is being handled, the client is advised to handshake, as for a held connect.
func TestCutWhileAConnectIsInWork(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		s := f.sessions.find(f.connected("/a"))
		hold, number, err := s.beginConnect(connectRequest{via: longPolling, timeout: -1, interval: -1})
		if hold <= 0 || err != nil {
			t.Fatalf("held for %v, %v", hold, err)
		}
		f.endOverflowedSession(s, DropQueueBytes)
		reply, _ := s.answerPoll(bayeux.Reply{Channel: bayeux.MetaConnect}, outcomeMessages, number)
		if reply.Successful || reply.Error != bayeux.ErrorSessionUnknown || reply.Advice == nil || reply.Advice.Reconnect != bayeux.ReconnectHandshake {
			t.Errorf("%+v, advice %+v", reply, reply.Advice)
		}
	})
}
