package comet

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	m1 = `{"channel":"/b","data":1}`
	m2 = `{"channel":"/b","data":2}`
)

// The conversation of section 4.1, over HTTP.
func TestAckOverHTTP(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		id, other := f.acking(), f.connected()
		poll := f.held(id, acked(1, ""))
		f.waitHeld(id)
		publish(f, other, "/b", 1)
		mustBe(t, receive(t, "the answer", poll).body, `[`+m1+`,`+ackReply(2)+`]`)
		// The client says that it has not got that: at once, and again.
		mustBe(t, f.post(id, acked(1, "")), `[`+m1+`,`+ackReply(3)+`]`)
		publish(f, other, "/b", 2)
		mustBe(t, f.post(id, acked(2, "")), `[`+m2+`,`+ackReply(4)+`]`)
		// All that is not acknowledged, old and new, in order.
		publish(f, other, "/b", 1)
		mustBe(t, f.post(id, acked(3, "")), `[`+m2+`,`+m1+`,`+ackReply(5)+`]`)
		// A time of its own is respected although something is not acknowledged.
		poll = f.held(id, acked(3, `"timeout":10000`))
		f.waitHeld(id)
		mustBe(t, f.post(id, acked(5, `"timeout":0`)), `[`+ackReply(6)+`]`)
		if r := receive(t, "the replaced connect", poll); r.status != 500 {
			t.Errorf("status %d", r.status)
		}
		// With everything acknowledged a connect is held.
		poll = f.held(id, acked(6, ""))
		f.waitHeld(id)
		mustBe(t, f.post(id, `[{"channel":"/meta/disconnect","clientId":"%"}]`), `[{"channel":"/meta/disconnect","successful":true,"ext":{}}]`)
		mustHold(t, receive(t, "the last answer", poll).body, `"reconnect":"none"`)
	})
}

// With acknowledgements nothing is delivered but with the reply to a connect.
func TestAckDeliversWithConnectsOnly(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		id := f.acking()
		mustBe(t, f.post(id, `[{"channel":"/b","clientId":"%","data":1}]`), `[{"channel":"/b","successful":true}]`)
		mustBe(t, f.post(id, acked(1, "")), `[`+m1+`,`+ackReply(2)+`]`)
	})
}

// A connect without a number waits as any other does, and gets everything again.
func TestConnectWithoutAck(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		id, other := f.acking(), f.connected()
		publish(f, other, "/b", 1)
		mustBe(t, f.post(id, acked(1, "")), `[`+m1+`,`+ackReply(2)+`]`)
		poll := f.held(id, `[{"channel":"/meta/connect","clientId":"%"}]`)
		f.waitHeld(id)
		publish(f, other, "/b", 2)
		mustBe(t, receive(t, "the answer", poll).body, `[`+m1+`,`+m2+`,`+ackReply(3)+`]`)
	})
}

// Numbers that were never given, and what is no number, acknowledge nothing.
func TestAckNonsense(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		id, other := f.acking(), f.connected()
		publish(f, other, "/b", 1)
		mustBe(t, f.post(id, acked(1, "")), `[`+m1+`,`+ackReply(2)+`]`)
		for i, n := range []string{"3", "9223372036854775807", "99999999999999999999", "-1", "2.0", "2e0", `"2"`, "true", "null", "{}"} {
			mustBe(t, f.post(id, acked(n, `"timeout":0`)), `[`+m1+`,`+ackReply(3+i)+`]`)
		}
		// Neither is the extension for whoever does not ask for it with true.
		for _, ext := range []string{`{"ack":"true"}`, `{"ack":1}`, `{"ack":{}}`, `{"ack":false}`} {
			if r := f.request("POST", "/cometd", `[{"channel":"/meta/handshake","ext":`+ext+`}]`); strings.Contains(r.body, `"ext"`) {
				t.Errorf("%s: %s", ext, r.body)
			}
		}
	})
}

func TestAckIsAnOption(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.AckExtension = false })
		r := f.request("POST", "/cometd", `[{"channel":"/meta/handshake","ext":{"ack":true}}]`)
		if strings.Contains(r.body, "ext") || f.session(clientID(t, r.body)).usesAcks() {
			t.Errorf("acknowledged: %s", r.body)
		}
	})
}

// A client that never acknowledges, or repeats an old number, is cut when the limit
// of its queue is reached: by messages or by bytes.
func TestClientThatNeverAcksIsCut(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for _, c := range []struct {
			why    dropReason
			change func(*Config)
		}{
			{dropUnackedMessages, func(c *Config) { c.MaxQueue = 3 }},
			{dropUnackedBytes, func(c *Config) { c.MaxMessageSize, c.MaxQueueBytes = 512, 512 }},
			{dropUnackedMessages, func(c *Config) { c.MaxQueue, c.FullQueue = 3, FullQueueDrop }},
		} {
			f := start(t, c.change)
			id, other := f.acking(), f.connected()
			last := ""
			for i := 0; f.drops(c.why) == 0; i++ {
				if i == 100 {
					t.Fatalf("never cut by %s", c.why)
				}
				publish(f, other, "/b", `"`+strings.Repeat("x", 150)+`"`) // The queue is full before the fifth request.
				last = f.post(id, acked(0, ""))
			}
			mustHold(t, last, "402::session_unknown", `"reconnect":"handshake"`)
			if f.Sessions() != 1 || f.cutsBy(c.why) != 1 {
				t.Errorf("%s: %d sessions, %v cuts", c.why, f.Sessions(), f.cutsBy(c.why))
			}
		}
	})
}

// Over WebSocket the messages go before the reply that has their number, and nothing
// is pushed without one.
func TestAckOverWebSocket(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		c, other := f.wsAcking(), f.connected()
		c.say(acked(1, ""))
		f.waitHeld(c.id)
		publish(f, other, "/b", 1)
		mustBe(t, c.hear(), `[`+m1+`]`)
		mustBe(t, c.hear(), `[`+ackReply(2)+`]`)
		publish(f, other, "/b", 2)
		c.say(`[{"channel":"/meta/unsubscribe","clientId":"%","subscription":"/c"}]`) // nothing has been pushed ahead of this reply
		mustBe(t, c.hear(), `[{"channel":"/meta/unsubscribe","successful":false,"error":"400::channel_missing","subscription":"/c","ext":{}}]`)
		c.say(acked(1, ""))
		mustBe(t, c.hear(), `[`+m1+`]`)
		mustBe(t, c.hear(), `[`+m2+`]`)
		mustBe(t, c.hear(), `[`+ackReply(3)+`]`)
		c.say(acked(3, `"timeout":1`))
		mustBe(t, c.hear(), `[`+ackReply(4)+`]`)
	})
}

// wsAcking is acking over a WebSocket.
func (f *fixture) wsAcking() *wsClient {
	f.tb.Helper()
	c := f.ws()
	c.say(`[{"channel":"/meta/handshake","ext":{"ack":true}}]`)
	body := c.hear()
	mustHold(f.tb, body, `"ext":{"ack":true}`)
	c.id = clientID(f.tb, body)
	c.say(acked(0, ""))
	mustBe(f.tb, c.hear(), `[`+ackReply(1)+`]`)
	c.say(`[{"channel":"/meta/subscribe","clientId":"%","subscription":"/b"}]`)
	mustHold(f.tb, c.hear(), `"successful":true`)
	return c
}

// What was written to a socket that has vanished without closing is delivered again on
// the next connect, on any transport, and from there again on the next.
func TestWhatWasWrittenIntoTheVoidComesAgain(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		lost, other := f.wsAcking(), f.connected()
		id := lost.id
		lost.say(acked(1, ""))
		f.waitHeld(id)
		publish(f, other, "/b", 1)
		s := f.session(id)
		eventually(t, "written into the void", func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.held == nil && s.mailbox.Idle()
		})
		// The client has lost its connection and knows it; the comet does not.
		c := f.ws()
		c.id = id
		c.say(acked(1, `"timeout":0`))
		mustBe(t, c.hear(), `[`+m1+`]`)
		mustBe(t, c.hear(), `[`+ackReply(3)+`]`)
		mustBe(t, f.post(id, acked(1, "")), `[`+m1+`,`+ackReply(4)+`]`)
		publish(f, other, "/b", 2)
		r := f.request("GET", `/cometd?jsonp=cb&message=`+strings.ReplaceAll(acked(1, ""), "%", id), "")
		mustBe(t, r.body, `/**/cb([`+m1+`,`+m2+`,`+ackReply(5)+`]);`)
		mustBe(t, f.post(id, acked(5, `"timeout":0`)), `[`+ackReply(6)+`]`)
	})
}

// What was acknowledged takes no room any more.
func TestAcknowledgedMessagesAreForgotten(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.MaxQueue = 2 })
		id, other := f.acking(), f.connected()
		for i := range 10 {
			publish(f, other, "/b", 1)
			mustBe(t, f.post(id, acked(i+1, "")), `[`+m1+`,`+ackReply(i+2)+`]`)
		}
		mustBe(t, f.post(id, acked(11, `"timeout":0`)), `[`+ackReply(12)+`]`)
		s := f.session(id)
		if s.mailbox.Len() != 0 || s.mailbox.Bytes() != 0 {
			t.Errorf("%d messages, %d bytes are kept", s.mailbox.Len(), s.mailbox.Bytes())
		}
	})
}

func TestAckOf(t *testing.T) {
	m := bayeux.Message{Ext: `{"ack":7,"x":1}`}
	if got := ackOf(&m, ackExt); got != (ack{true, 7}) {
		t.Errorf("%+v", got)
	}
	if got := ackOf(&bayeux.Message{}, ackExt); got.given {
		t.Errorf("%+v", got)
	}
}

const countingHandshake = `[{"channel":"/meta/handshake","ext":{"ack":true,"halley.received":0,"halley.maxMessageSize":2048,"org.cometd.oort":{"secret":"good"}}}]`

// hasReceived is a connect of a link that has received n messages.
func hasReceived(n any) string {
	return fmt.Sprintf(`[{"channel":"/meta/connect","clientId":"%%","id":"9","advice":{"timeout":0},"ext":{"halley.received":%v}}]`, n)
}

// counting makes the session of a link that counts and listens on /b, over a WebSocket.
func (f *fixture) counting() *wsClient {
	f.tb.Helper()
	c := f.ws()
	c.say(countingHandshake)
	shaken := c.hear()
	mustHold(f.tb, shaken, `},"halley.received":0,`)
	c.id = clientID(f.tb, shaken)
	c.say(`[{"channel":"/meta/subscribe","clientId":"%","subscription":"/b"}]`)
	mustHold(f.tb, c.hear(), `"successful":true`)
	return c
}

// hears reads messages with these numbers, and nothing between them.
func (c *wsClient) hears(from, to int) {
	c.tb.Helper()
	for i := from; i <= to; i++ {
		mustBe(c.tb, c.hear(), fmt.Sprintf(`[{"channel":"/b","data":%d}]`, i))
	}
}

// kept is how many messages the comet keeps for the link.
func (f *fixture) kept(id string) int {
	s := f.session(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keptLocked()
}

func (s *session) keptLocked() int {
	unwritten, _ := s.mailbox.Unwritten()
	return s.mailbox.Len() - unwritten
}

// settled waits until no socket has anything of the session in hand: a connect that is to
// be answered at once does not wait for that.
func (f *fixture) settled(id string) {
	f.tb.Helper()
	s := f.session(id)
	eventually(f.tb, "its socket is gone", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.sock == nil && s.mailbox.Leased() == 0
	})
}

// A link gets what it lacks on its next connection, whatever that is, and nothing else.
func TestLinkComesBack(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		f, _ := startCloud(t, nil)
		publisher := f.connected()
		c := f.counting()
		for i := range 5 {
			publish(f, publisher, "/b", i)
		}
		c.hears(0, 4)
		eventually(t, "five messages kept", func() bool { return f.kept(c.id) == 5 })
		if err := c.WriteMessage(websocket.PongMessage, []byte("2")); err != nil {
			t.Fatal(err)
		}
		eventually(t, "two of them forgotten", func() bool { return f.kept(c.id) == 3 })
		for _, noise := range []string{"", "1", "x", "-1", "99999999999999999999"} { // says nothing new
			if err := c.WriteMessage(websocket.PongMessage, []byte(noise)); err != nil {
				t.Fatal(err)
			}
		}

		again := f.ws()
		again.id = c.id
		again.say(`[{"channel":"/meta/subscribe","clientId":"%","subscription":"/c","id":"8"}]`)
		mustHold(t, again.hear(), `"id":"8"`) // no message before the link has said what it has
		publish(f, publisher, "/b", 5)
		again.say(hasReceived(3))
		frames := []string{again.hear(), again.hear(), again.hear(), again.hear()}
		all := strings.Join(frames, "")
		mustHold(t, all, `"id":"9"`, `[{"channel":"/b","data":3}][{"channel":"/b","data":4}]`, `[{"channel":"/b","data":5}]`)

		again.Close()
		publish(f, publisher, "/b", 6)
		f.settled(c.id)
		// Over HTTP, too; an answer that was lost is known by the number.
		for range 2 {
			mustHold(t, f.post(c.id, hasReceived(5)), `[{"channel":"/b","data":5},{"channel":"/b","data":6},{"id":"9"`)
		}
		mustHold(t, f.post(c.id, hasReceived(7)), `[{"id":"9"`)
		if n := f.kept(c.id); n != 0 {
			t.Errorf("%d messages kept", n)
		}
	})
}

// A message that is too large for a link does not evict unconfirmed ones.
func TestRefusedMessageForgetsNoOther(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := startSweeper(t, nil)
		peer := s.newSession("p", true)
		peer.acceptHandshake(longPolling)
		peer.enableReceipts()
		peer.messageLimit = &messageLimit{max: 1 << 10, declared: true}
		peer.enqueue(&outgoing{json: []byte("{}")})
		peer.takeFinalMessages()
		if why, ok := peer.enqueue(&outgoing{json: make([]byte, s.cfg.MaxQueueBytes*s.cfg.PeerQueueFactor)}); ok || why != dropTooLarge {
			t.Errorf("a large one: %s, %v", why, ok)
		}
		if n := peer.keptLocked(); n != 1 {
			t.Errorf("%d messages are kept", n)
		}
	})
}

// A full queue evicts a link's oldest unconfirmed messages. A link that then lacks one must handshake again.
func TestMessagesOnTheirWayAreBounded(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		f, _ := startCloud(t, func(c *Config) { c.MaxQueue, c.PeerQueueFactor = 4, 2 })
		publisher := f.connected()
		c := f.counting()
		for i := range 20 { // one by one, since the queue is short
			publish(f, publisher, "/b", i)
			c.hears(i, i)
		}
		eventually(t, "what is on its way is known", func() bool {
			s := f.session(c.id)
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.mailbox.Idle() && s.mailbox.Queued() == 0
		})
		if n := f.kept(c.id); n == 0 || n > 8 {
			t.Errorf("%d messages kept", n)
		}
		publish(f, publisher, "/b", 20)
		c.hears(20, 20)
		c.Close()
		f.settled(c.id)
		mustHold(t, f.post(c.id, hasReceived(19)), `"data":19}`, `"data":20}`)
		for i := range 20 {
			publish(f, publisher, "/b", 21+i)
			mustHold(t, f.post(c.id, hasReceived(21+i)), `"data"`)
		}
	})
}

// An HTTP answer is no larger than what the link takes.
func TestAnswerFitsTheLink(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, nil)
		publisher := f.connected()
		body := f.request("POST", "/cometd", countingHandshake).body
		id := clientID(t, body)
		f.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/b"}]`)
		for range 5 {
			publish(f, publisher, "/b", `"`+strings.Repeat("x", 300)+`"`)
		}
		got := 0
		for got < 5 {
			answer := f.post(id, hasReceived(got))
			n := strings.Count(answer, `"data"`)
			if len(answer) > 2048 || n == 0 {
				t.Fatalf("%d messages in %d bytes", n, len(answer))
			}
			got += n
		}
	})
}

// CometD's links ask for the ack extension, and have it.
func TestPeerHasTheAckExtension(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, cloud := startCloud(t, nil)
		publisher := f.connected()
		body := f.request("POST", "/cometd", strings.Replace(peerHandshake, `{"org`, `{"ack":true,"org`, 1)).body
		mustHold(t, body, `},"ack":true}`)
		cloud.take()
		id := clientID(t, body)
		f.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/b"}]`)
		publish(f, publisher, "/b", 1)
		for n := 1; n < 3; n++ {
			mustBe(t, f.post(id, acked(0, `"timeout":0`)), `[`+m1+`,`+ackReply(n)+`]`)
		}
		mustBe(t, f.post(id, acked(2, `"timeout":0`)), `[`+ackReply(3)+`]`)
	})
}

// hopper is a client that goes from transport to transport with its session.
type hopper struct {
	*fixture
	id     string
	socket *wsClient
	random *rand.Rand
}

// connect sends a /meta/connect over any of the transports and returns all that comes
// with its answer. Now and then it does so on a new socket although the old one works.
func (h *hopper) connect(body string) (messages []map[string]any) {
	h.tb.Helper()
	var parts []string
	switch h.random.IntN(4) {
	case 0:
		parts = append(parts, h.post(h.id, body))
	case 1:
		r := h.request("GET", `/cometd?jsonp=cb&message=`+strings.ReplaceAll(body, "%", h.id), "")
		parts = append(parts, strings.TrimSuffix(strings.TrimPrefix(r.body, "/**/cb("), ");"))
	case 2:
		h.socket = nil
		fallthrough
	default:
		parts = h.overSocket(body)
	}
	for _, part := range parts {
		var some []map[string]any
		if err := json.Unmarshal([]byte(part), &some); err != nil {
			h.tb.Fatalf("%s: %v", part, err)
		}
		messages = append(messages, some...)
	}
	return messages
}

func (h *hopper) overSocket(body string) (frames []string) {
	if h.socket == nil || h.session(h.id).socket() == nil {
		h.socket = h.ws()
		h.socket.id = h.id
	}
	h.socket.say(body)
	for {
		frames = append(frames, h.socket.hear())
		if strings.Contains(frames[len(frames)-1], "/meta/connect") {
			return frames
		}
	}
}

// A client with acknowledgements hops from transport to transport and loses one answer
// in three, while messages come: it sees each once and in order.
func TestNothingAcknowledgedIsLostNorDoubled(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		h := &hopper{fixture: f, id: f.acking(), random: rand.New(rand.NewPCG(1, 2))}
		const messages = 300
		publisher := f.connected()
		published := make(chan struct{})
		go func() {
			defer close(published)
			for i := range messages {
				f.try("POST", "/cometd", fmt.Sprintf(`[{"channel":"/b","clientId":%q,"data":%d}]`, publisher, i))
			}
		}()
		next, ack, lostInARow := 0, 1, 0
		for round := 0; next < messages; round++ {
			if round == 5000 {
				t.Fatalf("%d messages have come", next)
			}
			answer := h.connect(acked(ack, `"timeout":5`))
			if mayLoseAnother := lostInARow < maxBatchRequests-2; mayLoseAnother && h.random.IntN(3) == 0 {
				lostInARow++
				continue // lost on its way
			}
			lostInARow = 0
			for _, m := range answer {
				switch m["channel"] {
				case "/b":
					if m["data"] != float64(next) {
						t.Fatalf("got %v, want message %d", m, next)
					}
					next++
				case "/meta/connect":
					ack = int(m["ext"].(map[string]any)["ack"].(float64))
				}
			}
		}
		<-published
	})
}

// Without acknowledgements, but with delivery by connects only, a client that reads
// what it is answered sees each message once and in order, too.
func TestConnectOnlyOnChangingTransports(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, connectOnly)
		h := &hopper{fixture: f, id: f.connected("/b"), random: rand.New(rand.NewPCG(3, 4))}
		f.stopConfirming(h.id)
		const messages = 300
		publisher := f.connected()
		go func() {
			for i := range messages {
				f.try("POST", "/cometd", fmt.Sprintf(`[{"channel":"/b","clientId":%q,"data":%d}]`, publisher, i))
			}
		}()
		next := 0
		for round := 0; next < messages; round++ {
			if round == 5000 {
				t.Fatalf("%d messages have come", next)
			}
			for _, m := range h.connect(`[{"channel":"/meta/connect","clientId":"%","advice":{"timeout":5}}]`) {
				if m["channel"] == "/b" {
					if m["data"] != float64(next) {
						t.Fatalf("got %v, want message %d", m, next)
					}
					next++
				}
			}
		}
	})
}
