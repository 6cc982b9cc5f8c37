package comet

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fasthttp/websocket"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/sessionnote"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// narrow is a client that takes messages of up to limit bytes, and comes back with its
// session whenever it closed the connection because of a larger one.
type narrow struct {
	f      *fixture
	c      *wsClient
	limit  int64
	comes  int // how often it came back
	ack    string
	frames []string
}

// until reads until a frame holds the text.
func (n *narrow) until(text string) {
	n.f.tb.Helper()
	for {
		n.c.SetReadLimit(n.limit)
		n.c.SetReadDeadline(deadline(n.f.tb))
		_, body, err := n.c.ReadMessage()
		switch {
		case err == nil:
			n.frames = append(n.frames, string(body))
			if _, number, ok := strings.Cut(string(body), `"ext":{"ack":`); ok {
				n.ack, _, _ = strings.Cut(number, "}")
				n.connect()
			}
			if strings.Contains(string(body), text) {
				return
			}
		case errors.Is(err, websocket.ErrReadLimit):
			n.comes++
			if n.comes > 5 {
				n.f.tb.Fatalf("refused %d times", n.comes)
			}
			id := n.c.id
			n.c.Close()
			// The comet learns of the refusal from the old socket. Until then it would send the message again.
			eventually(n.f.tb, "the old socket gone", func() bool { return len(n.f.sockets()) == 0 })
			n.c = n.f.ws()
			n.c.id = id
			n.connect()
		default:
			n.f.tb.Fatalf("waiting for %s: %v", text, err)
		}
	}
}

func (n *narrow) connect() {
	if n.ack == "" {
		n.c.say(connectBody)
	} else {
		n.c.say(acked(n.ack, ""))
	}
}

func ofSize(kib int) string { return `"` + strings.Repeat("x", kib<<10) + `"` }

func TestRefusedMessageEndsTheSession(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.WebSocketPermessageDeflate = false })
		c, control := f.ws().shake("/b"), f.ws().shake("/b")
		refusing := f.session(c.id)
		publish(f, f.connected(), "/b", ofSize(20))
		c.hear()
		control.hear()
		c.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseMessageTooBig, ""))
		eventually(t, "the end of the session", func() bool { return f.cutsBy(dropTooLarge) == 1 })
		mustHold(t, f.post(c.id, connectBody), "402::session_unknown")
		mustBe(t, sessionnote.EndReasonOf(refusing.asPublic()).ForUser, "missed_messages")
		control.say(acked(0, `"timeout":0`))
		mustHold(t, control.hear(), `"successful":true`)
	})
}

func TestMessageOverADeclaredLimitEndsTheSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		id := f.connected("/b")
		f.session(id).noteDeclaredSizeLimit(&bayeux.Message{Ext: `{"halley.maxMessageSize":8192}`})
		publisher := f.connected()
		publish(f, publisher, "/b", ofSize(7))
		mustHold(t, f.post(id, connectBody), "xxx", `"successful":true`)
		publish(f, publisher, "/b", ofSize(8))
		mustHold(t, f.post(id, connectBody), "402::session_unknown")
	})
}

// With FullQueueDrop, a message that a client refuses is dropped, and so are those that it is known to
// refuse: it gets what comes after them.
func TestRefusedMessageIsDropped(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		core, logs := observer.New(zapcore.WarnLevel)
		f := start(t, func(c *Config) {
			c.MaxMessageSize, c.WebSocketPermessageDeflate, c.Log = 8<<20, false, zap.New(core)
			c.MaxQueueBytes, c.FullQueue = 64<<20, FullQueueDrop
		})
		n := &narrow{f: f, c: f.ws().shake("/b"), limit: 100 << 10}
		publisher := f.connected()
		publish(f, publisher, "/b", 1)
		n.until(`"data":1`)
		publish(f, publisher, "/b", ofSize(1<<10)) // more than the connection has room for
		publish(f, publisher, "/b", 2)
		n.until(`"data":2`)
		if n.comes != 1 {
			t.Errorf("refused %d times", n.comes)
		}
		publish(f, publisher, "/b", ofSize(2<<10))
		publish(f, publisher, "/b", ofSize(90))
		publish(f, publisher, "/b", 3)
		n.until(`"data":3`)
		n.frames = slices.DeleteFunc(n.frames, func(frame string) bool { return strings.Contains(frame, "/meta/connect") })
		if n.comes != 1 || len(n.frames) != 4 || len(n.frames[2]) < 90<<10 {
			t.Errorf("refused %d times, %d frames", n.comes, len(n.frames))
		}
		if dropped := f.drops(dropTooLarge); dropped != 2 {
			t.Errorf("%v messages counted", dropped)
		}
		eventually(t, "a warning", func() bool { return logs.Len() > 0 })
		fields := logs.All()[0].ContextMap()
		if fields["channel"] != "/b" || fields["bytes"] != int64(len(`[{"channel":"/b","data":`)+1<<20+len(`""}]`)) {
			t.Errorf("logged: %v", fields)
		}
	})
}

// With the ack extension everything is sent again until it is acknowledged: what is
// refused is found, one by one, and no other message is lost.
func TestRefusedMessageAmongUnacknowledged(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		f := start(t, func(c *Config) {
			c.MaxMessageSize, c.WebSocketPermessageDeflate, c.MaxQueueBytes = 1<<20, false, 64<<20
			c.FullQueue = FullQueueDrop
		})
		c := f.ws()
		c.say(`[{"channel":"/meta/handshake","id":"1","ext":{"ack":true}}]`)
		c.id = clientID(t, c.hear())
		c.say(`[{"channel":"/meta/subscribe","clientId":"%","subscription":"/b"}]`)
		mustHold(t, c.hear(), `"successful":true`)
		publisher := f.connected()
		for i, kib := range []int{0, 200, 0, 300, 50, 150, 0} {
			publish(f, publisher, "/b", fmt.Sprintf(`{"n":%d,"text":%s}`, i, ofSize(kib)))
		}
		n := &narrow{f: f, c: c, limit: 100 << 10, ack: "0"}
		n.connect()
		n.until(`"n":6`)
		publish(f, publisher, "/b", `{"n":7}`)
		n.until(`"n":7`)
		order, last := "", ""
		for _, frame := range n.frames {
			if _, number, ok := strings.Cut(frame, `"n":`); ok && number[:1] != last {
				last = number[:1]
				order += last
			}
		}
		// Those before the first refusal were on their way with it, and come again.
		order = strings.TrimPrefix(order, "0")
		if order != "2467" && order != "02467" {
			t.Errorf("got %s", order)
		}
		if dropped := f.drops(dropTooLarge); dropped != 3 {
			t.Errorf("%v messages counted, refused %d times", dropped, n.comes)
		}
	})
}

// Peers may send larger messages than clients, on each of their connections.
func TestPeersMaySendMore(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		f, cloud := startCloud(t, nil)
		list := `[{"channel":"/service/oort","clientId":"%","data":` + ofSize(1<<10) + `,"id":"7"}]`
		c := f.ws()
		c.say(peerHandshake)
		c.id = clientID(t, c.hear())
		c.say(list)
		mustHold(t, c.hear(), `"id":"7"`, `"successful":true`)
		again := f.ws()
		again.id = c.id
		again.say(connectBody)
		again.say(list)
		for !strings.Contains(again.hear(), `"id":"7"`) {
		}
		if len(cloud.take()) != 3 {
			t.Error("the cloud did not get both")
		}
		client := f.ws().shake()
		client.say(strings.ReplaceAll(list, "/service/oort", "/b"))
		if code := client.closed(); code != int(wsframe.TooLarge) {
			t.Errorf("a client's was closed with %d", code)
		}
	})
}

func TestEchoOfTheCometsCloseBlamesNoMessage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.MaxMessageSize = 4 << 10 })
		c := f.ws().shake("/b")
		publish(f, f.connected(), "/b", `"`+strings.Repeat("x", 2000)+`"`)
		c.hear()
		c.say(`[{"channel":"/meta/subscribe","clientId":"%","subscription":"/` + strings.Repeat("x", 5000) + `"}]`)
		if code := c.closed(); code != 1009 {
			t.Fatalf("the socket was closed with %d", code)
		}
		time.Sleep(time.Second)
		if blamed := f.drops(dropTooLarge); blamed != 0 || f.Session(c.id) == nil {
			t.Errorf("%v messages were blamed, and the session lives: %v", blamed, f.Session(c.id) != nil)
		}
	})
}

func TestTooLargeMessageEndsNoSessionThatWouldGetItAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		channel  string
		follower *follower
		wantCuts float64
	}{
		"a durable channel with positions":    {"/durable", new(follower), 0},
		"a durable channel without positions": {"/durable", nil, 1},
		"a plain channel beside positions":    {"/b", new(follower), 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				srv := newServer(t, withIdleStore)
				s := shake(t, srv)
				s.follower = c.follower
				s.endForTooLarge(newOutgoing(c.channel, []byte(`{"channel":"`+c.channel+`","data":1}`), 0).sizeRecord())
				synctest.Wait()
				if got := counter(srv.stats.cuts, string(dropTooLarge)); got != c.wantCuts {
					t.Errorf("%v sessions have ended, want %v", got, c.wantCuts)
				}
			})
		})
	}
}
