package comet

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// What a client reads of the answer to its upgrade, letter by letter.
func TestAnswerToAnUpgrade(t *testing.T) {
	t.Parallel()
	const key = "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
	for _, c := range []struct {
		name, headers, status string
		has                   []string
	}{
		{"all there is", key + "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: a\r\nSec-WebSocket-Protocol: b, bayeux\r\nSec-WebSocket-Extensions: permessage-deflate\r\n", "101",
			[]string{"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=", "Sec-WebSocket-Protocol: bayeux", "Sec-WebSocket-Extensions: permessage-deflate;"}},
		{"another version", key + "Sec-WebSocket-Version: 8\r\nSec-WebSocket-Protocol: bayeux\r\n", "400", []string{"Sec-WebSocket-Version: 13"}},
		{"no version", key + "Sec-WebSocket-Protocol: bayeux\r\n", "400", []string{"Sec-WebSocket-Version: 13"}},
		{"no key", "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: bayeux\r\n", "400", []string{"Sec-WebSocket-Key"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := startTCP(t, func(cfg *Config) { cfg.WebSocketPermessageDeflate, cfg.WebSocketProtocol = true, "bayeux" })
			conn, err := f.dial()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(patience))
			conn.Write([]byte("GET /cometd HTTP/1.1\r\nHost: comet.example\r\nConnection: keep-alive, Upgrade\r\nUpgrade: websocket\r\n" + c.headers + "\r\n"))
			var raw strings.Builder
			resp, err := http.ReadResponse(bufio.NewReader(io.TeeReader(conn, &raw)), nil)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			io.Copy(io.Discard, resp.Body)
			if !strings.HasPrefix(resp.Status, c.status) {
				t.Errorf("%s, want %s", resp.Status, c.status)
			}
			for _, line := range c.has {
				mustHold(t, raw.String(), line)
			}
		})
	}
}
