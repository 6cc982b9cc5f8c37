package comet

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// announcing is the header of a client's frame with that length in its longest form.
func announcing(first byte, size uint64) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{first, 0x80 | 127}, size), 0, 0, 0, 0)
}

// FuzzSocket plays a WebSocket client: it handshakes with an ext, sends a text (% stands for its clientId),
// and then any bytes, all cut into pieces. Nothing panics, the comet sends only frames of Bayeux messages
// and stays consistent, and the socket ends with its connection.
func FuzzSocket(f *testing.F) {
	const limit = 4096
	const text, start = wsframe.Fin | wsframe.OpText, wsframe.OpText
	frame := func(first byte, payload string) []byte { return wsframe.AppendMasked(nil, first, 0, []byte(payload)) }
	raws := [][]byte{
		frame(wsframe.Fin|wsframe.OpPing, strings.Repeat("p", wsframe.MaxControl)),
		frame(wsframe.Fin|wsframe.OpPing, strings.Repeat("p", wsframe.MaxControl+1)),
		frame(wsframe.Fin|wsframe.OpPong, "9223372036854775807"),
		frame(wsframe.Fin|wsframe.OpClose, "\x03\xf1"), // 1009
		frame(wsframe.Fin|wsframe.OpClose, "\x03"),
		frame(text|wsframe.Compressed, ""),
		frame(text|wsframe.Compressed, "\x00\xff\xff\x00\x00"), // a stored block that is cut short
		slices.Concat(frame(start, "["), bytes.Repeat(frame(0, ""), 50), frame(wsframe.Fin|wsframe.OpPing, ""), frame(wsframe.Fin, "]")),
		clientText(true, batchOf(limit/3, "{}")),
	}
	for _, size := range []int{125, 126, limit - 1, limit, limit + 1} {
		padded := "[" + strings.Repeat(" ", size-2) + "]"
		raws = append(raws, clientText(false, padded), clientText(true, padded))
	}
	for _, size := range []uint64{0, limit, math.MaxInt32, 1 << 31, 1 << 32, math.MaxInt64, 1 << 63, math.MaxUint64} {
		raws = append(raws, append(announcing(text, size), "[]"...), slices.Concat(frame(start, "["), announcing(wsframe.Fin, size), []byte("]")))
	}
	const talk = `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/**"},{"channel":"/a","clientId":"%","data":1}`
	for i, raw := range raws {
		f.Add(`{}`, talk+"]", raw, uint8(i*7))
	}
	for i, n := range []string{"0", "1", "-1", "2147483647", "2147483648", "9223372036854775807", "9223372036854775808", "1e999", "-1e999", "1e-999"} {
		f.Add(`{"ack":true,"halley.maxMessageSize":`+n+`}`,
			talk+`,{"channel":"/meta/connect","clientId":"%","ext":{"ack":`+n+`},"advice":{"timeout":`+n+`,"interval":`+n+`}}]`, []byte{}, uint8(i))
	}

	f.Fuzz(func(t *testing.T, ext, messages string, raw []byte, shape uint8) {
		synctest.Test(t, func(t *testing.T) {
			cfg := testConfig()
			cfg.MaxMessageSize = limit
			s, err := New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			conn, client := net.Pipe()
			heard := make(chan []byte)
			go func() {
				all, _ := io.ReadAll(client)
				heard <- all
			}()
			s.serveSocket(conn, true, false, true, nil, nil)
			deflate, piece := shape&1 != 0, 1+int(shape>>1)*int(shape>>1)
			send := func(p []byte) {
				for part := range slices.Chunk(p, piece) {
					client.Write(part)
				}
				synctest.Wait()
				mustBeConsistent(t, s)
			}
			send(clientText(deflate, `{"channel":"/meta/handshake","ext":`+ext+`}`))
			for _, session := range s.sessions.all() {
				messages = strings.ReplaceAll(messages, "%", session.id)
			}
			send(clientText(deflate, messages))
			send(clientText(deflate, messages)) // a session's second connect is held
			send(raw)
			client.Close()
			mustBeFramesOfMessages(t, <-heard)

			time.Sleep(time.Minute)
			if n := testutil.ToFloat64(s.stats.panics); n > 0 {
				t.Errorf("%v panics", n)
			}
			if n := testutil.ToFloat64(s.stats.sockets); n > 0 {
				t.Error("the socket outlives its connection")
			}
			s.sweep(time.Now())
			if n := s.Sessions(); n > 0 {
				t.Errorf("%d sessions do not expire", n)
			}
			mustBeConsistent(t, s)
		})
	})
}

func mustBeFramesOfMessages(t *testing.T, p []byte) {
	t.Helper()
	parse := func(text []byte) {
		if _, err := bayeux.Parse(text); err != nil {
			t.Errorf("the comet sent %q: %v", text, err)
		}
	}
	d := wsframe.Decoder{Limit: 1 << 24, Deflate: true, Server: true}
	for len(p) > 0 {
		m, rest, err := d.Next(p)
		switch p = rest; {
		case m.Deflated:
			err = wsframe.Inflate(m.Payload, d.Limit, parse)
		case m.Op == wsframe.OpText:
			parse(m.Payload)
		}
		if err != nil {
			t.Fatalf("the comet's frames: %v", err)
		}
	}
}
