//go:build e2e

package docs

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// session is a client's session over WebSocket.
type session struct {
	*websocket.Conn
	t  *testing.T
	id string
}

// message has the fields of a Bayeux message that the tests look at.
type message struct {
	ClientID string
	Data     any
}

// connect returns a session whose first /meta/connect has been answered.
func connect(t *testing.T, at string) *session {
	t.Helper()
	socket, answer, err := websocket.DefaultDialer.DialContext(t.Context(), "ws"+strings.TrimPrefix(at, "http"), nil)
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	t.Cleanup(func() { socket.Close() })
	s := &session{Conn: socket, t: t}
	s.send(map[string]any{"channel": "/meta/handshake", "version": "1.0", "supportedConnectionTypes": []string{"websocket"}})
	s.id = s.read()[0].ClientID
	s.send(map[string]any{"channel": "/meta/connect", "clientId": s.id, "connectionType": "websocket"})
	s.read()
	return s
}

func (s *session) send(m map[string]any) {
	s.t.Helper()
	if err := errors.Join(s.SetReadDeadline(time.Now().Add(proc.Patience)), s.WriteJSON([]any{m})); err != nil {
		s.t.Fatal(err)
	}
}

func (s *session) read() (frame []message) {
	s.t.Helper()
	if err := s.ReadJSON(&frame); err != nil {
		s.t.Fatal(err)
	}
	return frame
}

// call publishes to a service channel, and returns the data of the answer.
func (s *session) call(channel string, data any) any {
	s.t.Helper()
	s.send(map[string]any{"channel": channel, "clientId": s.id, "id": "1", "data": data})
	for {
		for _, m := range s.read() {
			if m.Data != nil {
				return m.Data
			}
		}
	}
}
