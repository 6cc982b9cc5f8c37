package comet

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/fasthttp/websocket"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestSocket(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		f := start(t, nil)
		c := f.ws().shake("/b")
		other := f.connected()

		// Messages are pushed at once, each in a frame of its own.
		publish(f, other, "/b", 1)
		publish(f, other, "/b", 2)
		mustBe(t, c.hear(), `[{"channel":"/b","data":1}]`)
		mustBe(t, c.hear(), `[{"channel":"/b","data":2}]`)

		// One frame, several messages; a single object; own messages before the reply.
		c.say(`[{"channel":"/b","clientId":"%","data":3,"id":"6"},{"channel":"/service/x","clientId":"%","id":"7","data":1}]`)
		mustBe(t, c.hear(), `[{"channel":"/b","data":3}]`)
		mustBe(t, c.hear(), `[{"id":"6","channel":"/b","successful":true},{"id":"7","channel":"/service/x","successful":true}]`)
		c.say(`{"channel":"/meta/unsubscribe","clientId":"%","subscription":"/b","id":"8"}`)
		mustBe(t, c.hear(), `[{"id":"8","channel":"/meta/unsubscribe","successful":true,"subscription":"/b"}]`)
		pong := ""
		c.SetPongHandler(func(data string) error { pong = data; return nil })
		c.WriteControl(websocket.PingMessage, []byte("are you there"), noDeadline)
		c.say(`[]`)
		mustBe(t, c.hear(), `[]`)
		mustBe(t, pong, "are you there")

		// The heartbeat: answered when its time is over.
		c.say(`[{"channel":"/meta/connect","clientId":"%","id":"9","advice":{"timeout":20}}]`)
		mustBe(t, c.hear(), `[{"id":"9","channel":"/meta/connect","successful":true,`+f.advised()+`}]`)

		// The disconnect's reply comes after that of the held connect: only then does
		// CometD's JavaScript client close its socket.
		c.say(`[{"channel":"/meta/connect","clientId":"%","id":"10"}]`)
		f.waitHeld(c.id)
		c.say(`[{"channel":"/meta/disconnect","clientId":"%","id":"11"}]`)
		mustBe(t, c.hear(), `[{"id":"10","channel":"/meta/connect","successful":true,`+strings.Replace(f.advised(), "retry", "none", 1)+`}]`)
		mustBe(t, c.hear(), `[{"id":"11","channel":"/meta/disconnect","successful":true}]`)

		// The socket stays, and may begin another session.
		c.say(`[{"channel":"/meta/connect","clientId":"%","id":"12"}]`)
		mustHold(t, c.hear(), "402::session_unknown", `"reconnect":"handshake"`)
		c.shake("/b")
		publish(f, other, "/b", 4)
		mustBe(t, c.hear(), `[{"channel":"/b","data":4}]`)

		c.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(1000, ""), noDeadline)
		if code := c.closed(); code != 1000 {
			t.Errorf("close answered with %d", code)
		}
		eventually(t, "the socket gone", func() bool { return len(f.sockets()) == 0 })
	})
}

// Frames that end the connection, each with its code and counted.
func TestBadFrames(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, text string
		kind, code int
		why        refusalReason
	}{
		{"binary", "[]", websocket.BinaryMessage, 1003, refusedBinary},
		{"garbage", "hello", websocket.TextMessage, 1007, refusedJSON},
		{"not UTF-8", "[\"\xff\"]", websocket.TextMessage, 1007, refusedJSON},
		{"no messages", "[1]", websocket.TextMessage, 1007, refusedShape},
		{"handshake not alone", `[{"channel":"/meta/handshake"},{"channel":"/b"}]`, websocket.TextMessage, 1008, refusedAlone},
		{"too large", `[{"channel":"/meta/handshake","ext":{"a":"` + strings.Repeat(" ", 64<<10) + `"}}]`, websocket.TextMessage, 1009, refusedTooLarge},
	} {
		for _, compressed := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, compressed %v", c.name, compressed), func(t *testing.T) {
				t.Parallel()
				bothWays(t, func(t *testing.T) {
					f := start(t, func(cfg *Config) { cfg.WebSocketPermessageDeflate = compressed })
					bystander := f.ws().shake()
					ws := f.ws()
					if err := ws.WriteMessage(c.kind, []byte(c.text)); err != nil {
						t.Fatal(err)
					}
					if code := ws.closed(); code != c.code {
						t.Errorf("closed with %d, want %d", code, c.code)
					}
					eventually(t, string(c.why)+" counted once", func() bool { return f.refusals(c.why) == 1 })
					bystander.say(`[]`)
					mustBe(t, bystander.hear(), `[]`)
				})
			})
		}
	}
}

// Faye opens its socket before it handshakes over HTTP and uses it afterwards; a
// cookie is asked for by none.
func TestSocketBeforeTheSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		c := f.ws()
		c.id = f.handshake()
		c.say(`[{"channel":"/meta/subscribe","clientId":"%","subscription":"/b","id":"1"}]`)
		mustHold(t, c.hear(), `"successful":true`)
		publish(f, f.connected(), "/b", 1)
		mustBe(t, c.hear(), `[{"channel":"/b","data":1}]`)
	})
}

func TestSocketOrigin(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		f.ws("Origin: https://comet.example").shake()
		for i, origin := range []string{"https://evil.example", "https://comet.example.evil.example", "null"} {
			dialer := websocket.Dialer{NetDial: func(string, string) (net.Conn, error) { return f.dial() }}
			c, resp, err := dialer.Dial("ws://comet.example/cometd", map[string][]string{"Origin": {origin}})
			if err == nil {
				c.Close()
				t.Fatalf("a page of %s has a WebSocket", origin)
			}
			if resp == nil || resp.StatusCode != 403 || f.refusals(refusedOrigin) != float64(i+1) {
				t.Errorf("%s: %v %v", origin, resp, err)
			}
		}
	})
}

// Large messages are compressed if the client has negotiated that, and messages of every size arrive.
func TestFrameSizes(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		for _, compressed := range []bool{false, true} {
			f := start(t, func(c *Config) {
				c.WebSocketPermessageDeflate = compressed
				c.MaxMessageSize = 1 << 20
				c.MaxQueueBytes = 4 << 20
			})
			c := f.ws().shake("/b")
			for _, n := range []int{1, 90, 125, 126, 1000, 65000, 70000, 200000} {
				data := `"` + strings.Repeat("y", n) + `"`
				c.say(`[{"channel":"/b","clientId":"%","data":` + data + `,"id":"6"}]`)
				mustBe(t, c.hear(), `[{"channel":"/b","data":`+data+`}]`)
				mustHold(t, c.hear(), `"successful":true`)
			}
		}
	})
}

func TestSocketsAreClosedWhenLeaving(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		f := start(t, nil)
		c := f.ws().shake("/b")
		c.say(`[{"channel":"/meta/connect","clientId":"%","id":"5"}]`)
		f.waitHeld(c.id)
		done := make(chan int, 1)
		go func() { done <- c.closed() }()
		f.stop()
		if code := receive(t, "the close", done); code != 1001 {
			t.Errorf("closed with %d", code)
		}
	})
}

// An upgrade may be complete only after the comet has closed its other sockets.
func TestSocketThatComesTooLateIsClosed(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		f.stop()
		conn, client := net.Pipe()
		go f.serveSocket(conn, false, true, callerBrowser, balancerUpgrade{}, nil, nil)
		got, err := io.ReadAll(client)
		if want := wsframe.CloseFrameWithReason(wsframe.GoingAway, "leaving"); err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %q and the error %v, want %q", got, err, want)
		}
	})
}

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
			testenv.Run(t, func(t *testing.T) {
				f := start(t, func(cfg *Config) { cfg.WebSocketPermessageDeflate, cfg.WebSocketProtocol = true, "bayeux" })
				conn, err := f.dial()
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				conn.SetDeadline(deadline(t))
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
		})
	}
}

// Invalid framing gets one close frame, and is counted once.
func TestViolations(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, sent string // hex
		code       uint16
		why        refusalReason
	}{
		{"text within a text", "018100000000" + "5b" + "818100000000" + "5d", 1002, refusedFrame},
		{"continuation of nothing", "808100000000" + "5b", 1002, refusedFrame},
		{"not masked", "81025b5d", 1002, refusedFrame},
		{"a length with the top bit set", "81ff" + "8000000000000001" + "00000000", 1009, refusedTooLarge},
		{"a huge length", "81ff" + "7fffffffffffffff" + "00000000", 1009, refusedTooLarge},
		{"a huge length within a text", "018100000000" + "5b" + "80ff" + "8000000000000001" + "00000000", 1009, refusedTooLarge},
		{"not decompressible", "c18400000000" + "ffffffff", 1007, refusedJSON},
		{"compressed, ending early", "c18300000000" + "0a1000", 1007, refusedJSON},
		{"a close frame with a code that is none", "888200000000" + "03ed", 1002, refusedFrame},
		{"a reserved opcode", "838000000000", 1002, refusedFrame},
		{"a ping in pieces", "098000000000", 1002, refusedFrame},
		{"a continuation that says it is compressed", "018000000000" + "c08000000000", 1002, refusedFrame},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			bothWays(t, func(t *testing.T) {
				f := start(t, nil)
				conn := f.ws().NetConn()
				sent, err := hex.DecodeString(c.sent)
				if err != nil {
					t.Fatal(err)
				}
				conn.SetDeadline(deadline(t))
				if _, err := conn.Write(sent); err != nil {
					t.Fatal(err)
				}
				got, err := io.ReadAll(conn)
				if err != nil {
					t.Fatal(err)
				}
				if len(got) < 4 || got[0] != wsframe.Fin|wsframe.OpClose || uint16(got[2])<<8|uint16(got[3]) != c.code || len(got) != 2+int(got[1]) {
					t.Errorf("got %q", got)
				}
				conn.Close()
				eventually(t, "the socket gone", func() bool { return len(f.sockets()) == 0 })
				sum := 0.0
				for _, why := range []refusalReason{refusedFrame, refusedTooLarge, refusedJSON} {
					sum += f.refusals(why)
				}
				if sum != 1 || f.refusals(c.why) != 1 {
					t.Errorf("%v counted, %v of them as %s", sum, f.refusals(c.why), c.why)
				}
			})
		})
	}
}

// Warnings about refused origins are rate-limited.
func TestRefusedOriginsInTheLog(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		core, logs := observer.New(zapcore.WarnLevel)
		f := start(t, func(c *Config) { c.Log = zap.New(core) })
		const refused = 50

		for i := range refused {
			f.request("POST", "/cometd", "[]", fmt.Sprintf("Origin: http://evil%d.example/%s", i, strings.Repeat("x", 1000)))
		}
		lines := logs.FilterMessage("origin refused")
		if n := lines.Len(); n != 1 {
			t.Errorf("%d lines, want 1", n)
		}
		if n := len(lines.All()[0].ContextMap()["origin"].(string)); n != maxLogged {
			t.Errorf("%d bytes of the origin", n)
		}
		if n := f.refusals(refusedOrigin); n != refused {
			t.Errorf("%v counted", n)
		}
	})
}
