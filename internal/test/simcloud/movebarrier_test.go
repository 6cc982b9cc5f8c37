package simcloud_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// barrierSocket plays a balancer that has reattached a WebSocket, which the real one cannot do in virtual time.
type barrierSocket struct {
	*bareClient
	key    string
	conn   *websocket.Conn
	frames chan string // It gets the texts of the comet's messages, pings and close frame.
}

func withBarrierSocket(t *testing.T, test func(*barrierSocket)) {
	t.Helper()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		newMoveScene(c, 2)
		b := &barrierSocket{bareClient: newBareClient(c), frames: make(chan string, 64)}
		b.begin(&c.Balancers[0].Process)
		time.Sleep(3 * time.Second) // A new client is not released at once.
		home := b.comet()
		for _, n := range home.Members.View().Nodes {
			if n.Name == home.Name() {
				b.key = n.MoveKey
			}
		}
		upgrade := movewire.Request{Key: b.key, Verb: movewire.Kept, ClientID: b.id}
		header := http.Header{movewire.Header: {upgrade.String(), movewire.Barrier}}
		dialer := websocket.Dialer{NetDialContext: c.Network.Host("bare").DialContext}
		conn, _, err := dialer.Dial(strings.Replace(home.URL(), "http", "ws", 1), header)
		if err != nil {
			c.Fatal(err)
		}
		defer conn.Close()
		b.conn = conn
		go b.read()
		test(b)
	})
}

func (b *barrierSocket) read() {
	b.conn.SetPingHandler(func(text string) error {
		b.frames <- text
		return nil
	})
	for {
		_, text, err := b.conn.ReadMessage()
		if err != nil {
			b.frames <- err.Error()
			return
		}
		b.frames <- string(text)
	}
}

func (b *barrierSocket) write(kind int, text string) {
	b.Helper()
	if err := b.conn.WriteMessage(kind, []byte(text)); err != nil {
		b.Fatal(err)
	}
}

func (b *barrierSocket) subscribe(channel string) {
	b.Helper()
	b.write(websocket.TextMessage, fmt.Sprintf(`[{"channel":"/meta/subscribe","subscription":%q,"clientId":%q}]`, channel, b.id))
}

// expect checks that the next frames contain these texts, in any order.
func (b *barrierSocket) expect(texts ...string) {
	b.Helper()
	var got strings.Builder
	for range texts {
		select {
		case frame := <-b.frames:
			got.WriteString(frame)
		case <-time.After(8 * time.Second):
		}
	}
	for _, want := range texts {
		if !strings.Contains(got.String(), want) {
			b.Fatalf("the comet sends %q, want %q", got.String(), want)
		}
	}
}

// expectMoved has the real balancer move the session, which must have a subscription then.
func (b *barrierSocket) expectMoved(channel string) {
	b.Helper()
	home := b.comet()
	if _, failure := b.poll(&b.Balancers[0].Process); failure != "" {
		b.Fatalf("the next connect gets %s", failure)
	}
	if now := b.comet(); now == home || !now.Server.Session(b.id).Subscribed(channel) {
		b.Errorf("the session is at %s, want it at the other comet with %s", now.Name(), channel)
	}
}

const successfulReply = `"successful":true`

func TestFramesBeforeTheBarrierAreServed(t *testing.T) {
	t.Parallel()
	for _, absence := range []movewire.Absence{movewire.Finished, movewire.Departed} {
		withBarrierSocket(t, func(b *barrierSocket) {
			b.subscribe("/first")
			b.write(websocket.PingMessage, movewire.ReleaseRequest(b.key))
			b.expect(successfulReply, movewire.BarrierPing)
			b.write(websocket.PongMessage, movewire.BarrierPing) // This is how a client would answer.
			time.Sleep(time.Second)
			b.subscribe("/second")
			if absence == movewire.Finished {
				b.write(websocket.PongMessage, movewire.BarrierPong(b.key))
			}
			b.expect(successfulReply, string(absence))
			b.expectMoved("/second")
		})
	}
}

func TestReleaseBetweenAnUpgradeAndItsFirstFrame(t *testing.T) {
	t.Parallel()
	withBarrierSocket(t, func(b *barrierSocket) {
		order, _ := http.NewRequestWithContext(b.Context(), http.MethodPost, b.comet().URL(), nil)
		order.Header.Set(movewire.Header, movewire.Request{Key: b.key, Verb: movewire.Release, ClientID: b.id}.String())
		response, err := b.http.Do(order)
		if err != nil {
			b.Fatal(err)
		}
		response.Body.Close()
		b.subscribe("/first")
		b.expect(successfulReply, movewire.BarrierPing)
		b.write(websocket.PongMessage, movewire.BarrierPong(b.key))
		b.expect(string(movewire.Finished))
		b.expectMoved("/first")
	})
}
