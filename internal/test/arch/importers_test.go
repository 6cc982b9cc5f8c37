package arch

import (
	"net/http"
	"strings"
	"testing"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Each version in go.mod is a minimum for the programs that import Halley. From klauspost/compress 1.21.0 on, every compressed write of
// fasthttp/websocket 1.5.12 fails. Halley writes none, so only this test notices such an update.
// fasthttp 1.84 needs the newer compress, and so does nats-server 2.15.4.
func TestImportersCanWriteCompressedMessages(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		received := make(chan string, 1)
		server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			upgrader := websocket.Upgrader{EnableCompression: true}
			if conn, err := upgrader.Upgrade(w, r, nil); err == nil {
				defer conn.Close()
				_, message, _ := conn.ReadMessage()
				received <- string(message)
			}
		}))
		dialer := websocket.Dialer{EnableCompression: true, NetDialContext: testenv.Dialer(t)}
		conn, response, err := dialer.Dial("ws://"+server.Listener.Addr().String(), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if got := response.Header.Get("Sec-WebSocket-Extensions"); !strings.Contains(got, "permessage-deflate") {
			t.Fatalf("got the extensions %q, want permessage-deflate", got)
		}
		sent := strings.Repeat("hello ", 100)
		if err := conn.WriteMessage(websocket.TextMessage, []byte(sent)); err != nil {
			t.Fatalf("the compressed write failed: %v", err)
		}
		if got := <-received; got != sent {
			t.Errorf("got %q, want %q", got, sent)
		}
	})
}
