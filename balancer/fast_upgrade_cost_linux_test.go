package balancer

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The count includes the test's own client and server.
func TestNewWebSocketAllocatesLittle(t *testing.T) {
	needsFastPath(t)
	plainOnly(t, "the count would include the TLS handshake")
	if testenv.Race {
		t.Skip("skipped: the race detector allocates")
	}
	request, publish := []byte(plainUpgrade+"\r\n"), clientFrame(`[{"channel":"/a","data":1,"id":"1"}]`)
	reply := wsframe.TextFrame(false, []byte(`[{"channel":"/a","successful":true,"id":"1"}]`))
	b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
		conn, buffered := hijack(w)
		defer conn.Close()
		io.WriteString(conn, plainSwitch)
		buffered.Discard(len(publish))
		conn.Write(reply)
		buffered.Discard(1)
	}))
	buf := make([]byte, 1<<10)
	exchange := func(client net.Conn, send, wantEnd []byte) {
		client.Write(send)
		for n := 0; !bytes.HasSuffix(buf[:n], wantEnd); {
			more, err := client.Read(buf[n:])
			if err != nil {
				t.Fatalf("got %q, %v; want %q at the end", buf[:n], err, wantEnd)
			}
			n += more
		}
	}
	got := testing.AllocsPerRun(200, func() {
		client := b.connection()
		defer client.Close()
		client.SetDeadline(time.Now().Add(time.Minute))
		exchange(client, request, headEnd)
		exchange(client, publish, reply)
	})
	if want := 159.0; got > want {
		t.Errorf("a WebSocket takes %v allocations, want at most %v", got, want)
	}
}
