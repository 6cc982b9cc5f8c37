//go:build e2e

package moves

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// A client has lost what was written to its first WebSocket. Its second one reaches the old comet only after the release,
// and follows the session from there. The session must not continue without the lost message.
func TestSecondWebSocketMissesNothingSilently(t *testing.T) {
	proc.NeedMachine(t)
	s := openScene(&scene{T: t, movesSessions: true}, 1, "--slow-start", "0s")
	url := "http://" + s.front.Listen + "/cometd"
	first := wire.MustOpen(t, url, "")
	clientID := first.MustAsk(`[{"channel":"/meta/handshake","id":"h","version":"1.0","supportedConnectionTypes":["websocket"],`+
		`"ext":{"ack":true,"halley.session":{"push":true}}}]`, "h").ClientID
	connect := func(id string) string {
		return fmt.Sprintf(`[{"channel":"/meta/connect","id":%q,"clientId":%q,"connectionType":"websocket",`+
			`"ext":{"halley.received":0}}]`, id, clientID)
	}
	first.MustAsk(connect("c1"), "c1")
	first.MustAsk(fmt.Sprintf(`[{"channel":"/meta/subscribe","id":"s","clientId":%q,"subscription":%q}]`, clientID, news), "s")
	send(t, first, connect("held"))
	cookie := s.cookieOfOnlyComet(url)
	s.add(1)
	s.covered()

	publisher := wire.New(t, s.comets[1].URL())
	publisher.MustHandshake()
	publisher.MustPublish(news, `"lost"`)
	if got := nextMessage(first); got != `"lost"` {
		t.Fatalf("the first WebSocket has got %q", got)
	}
	s.runCommand("drain", s.comets[0].Name)
	proc.Until(t, proc.Patience, "the session is released", func() error {
		if s.front.Counter("halley_balancer_tunnels_moved_total", `reason="with_session"`) == 0 {
			return fmt.Errorf("its WebSocket is still at %s", s.comets[0].Name)
		}
		return nil
	})
	s.runCommand("undrain", s.comets[0].Name)
	s.covered()

	second, err := wire.Open(t, url, "", http.Header{"Cookie": {cookie}})
	if err != nil {
		t.Fatal(err)
	}
	second.MustAsk(connect("c2"), "c2") // the balancer replies, and has the client repeat it
	send(t, second, connect("c3"))
	publisher.MustPublish(news, `"next"`)
	if got := nextMessage(second); got == `"next"` {
		t.Error("the session has continued without the lost message")
	}
}

// cookieOfOnlyComet returns the cookies that lead a new WebSocket to the one comet there is.
func (s *scene) cookieOfOnlyComet(url string) string {
	s.Helper()
	answer, err := wire.New(s.T, url).Post(s.Context(), `[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`)
	if err != nil {
		s.Fatal(err)
	}
	var cookies []string
	for _, line := range answer.Header.Values("Set-Cookie") {
		cookie, _, _ := strings.Cut(line, ";")
		cookies = append(cookies, cookie)
	}
	return strings.Join(cookies, "; ")
}

func send(t *testing.T, socket *wire.Socket, text string) {
	t.Helper()
	if err := socket.Write(websocket.TextMessage, []byte(text)); err != nil {
		t.Fatal(err)
	}
}

// nextMessage returns the data of the next message on the news, or nothing if the WebSocket ends first.
func nextMessage(socket *wire.Socket) string {
	for {
		_, payload, err := socket.Read(proc.Patience)
		if err != nil {
			return ""
		}
		messages, _ := wire.Parse(payload) // a close frame has none
		for _, m := range messages {
			if m.Channel == news {
				return string(m.Data)
			}
		}
	}
}
