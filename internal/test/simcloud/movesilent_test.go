package simcloud_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// countingSocket is a WebSocket of a client that acknowledges by count, like Halley's.
type countingSocket struct {
	*simcloud.Cloud
	conn *websocket.Conn
}

type countedMessage struct {
	Channel, ClientID, Error string
	Data                     int
}

func dialAsPhone(c *simcloud.Cloud) (*websocket.Conn, error) {
	dialer := websocket.Dialer{NetDialContext: c.Network.Host("phone").DialContext}
	conn, _, err := dialer.Dial(strings.Replace(c.Balancers[0].URL(), "http", "ws", 1), nil)
	return conn, err
}

func openCountingSocket(c *simcloud.Cloud) *countingSocket {
	c.Helper()
	conn, err := dialAsPhone(c)
	if err != nil {
		c.Fatal(err)
	}
	return &countingSocket{c, conn}
}

// ask sends a message, and returns what arrives up to its reply.
func (k *countingSocket) ask(channel, fields string) (data []int, reply countedMessage) {
	k.Helper()
	if err := k.conn.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, `[{"channel":%q,%s}]`, channel, fields)); err != nil {
		k.Fatal(err)
	}
	for reply.Channel != channel {
		var messages []countedMessage
		if _, text, err := k.conn.ReadMessage(); err != nil || json.Unmarshal(text, &messages) != nil {
			k.Fatalf("got %q and the error %v, want the reply on %s", text, err, channel)
		}
		for _, reply = range messages {
			if reply.Channel == plainChannel {
				data = append(data, reply.Data)
			}
		}
	}
	return data, reply
}

// The connection closes in order although nothing has reached the page, as with a frozen tab or a phone in a tunnel.
func TestMoveKeepsWhatASilentClientHasNotCounted(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newMoveScene(c, 2)
		c.Settle()
		first := openCountingSocket(c)
		defer first.conn.Close()
		_, welcome := first.ask("/meta/handshake", `"version":"1.0","ext":{"ack":true,"halley.session":{"push":true}}`)
		connect := fmt.Sprintf(`"clientId":%q,"connectionType":"websocket","advice":{"timeout":0},"ext":{"halley.received":0}`, welcome.ClientID)
		first.ask("/meta/connect", connect)
		first.ask("/meta/subscribe", fmt.Sprintf(`"clientId":%q,"subscription":%q`, welcome.ClientID, plainChannel))
		time.Sleep(3 * time.Second) // A new client is not released at once.
		old := c.Comets[slices.IndexFunc(c.Comets, func(one *simcloud.Comet) bool { return one.Server.Session(welcome.ClientID) != nil })]
		want := []int{1, 2, 3}
		for _, n := range want {
			parsed, _ := bayeux.Parse(fmt.Appendf(nil, `{"channel":%q,"data":%d}`, plainChannel, n))
			if _, err := old.Server.Publish(t.Context(), &parsed[0], ""); err != nil {
				c.Fatal(err)
			}
		}
		s.beginDrain(old)
		for err := error(nil); err == nil; {
			_, _, err = first.conn.ReadMessage()
		}
		first.conn.Close()
		time.Sleep(time.Second)

		second := openCountingSocket(c)
		defer second.conn.Close()
		got, reply := second.ask("/meta/connect", connect)
		if !slices.Equal(got, want) || reply.Error != "" || old.Server.Session(welcome.ClientID) != nil {
			c.Errorf("got the messages %v and the error %q, want %v in a session that has moved", got, reply.Error, want)
		}
	})
}
