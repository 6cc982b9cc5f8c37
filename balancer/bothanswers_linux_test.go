package balancer

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
)

// oddAnswers can be read in several ways, or are rarely seen.
var oddAnswers = []string{
	okay + "\r\nok",
	"HTTP/1.1 200\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 \r\nContent-Length:2\r\nKeep-Alive: timeout=20\r\nConnection: keep-alive\r\n\r\nok",
	"HTTP/1.1 500 Oh\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
	"HTTP/1.1 999 Oh\r\nContent-Length: 0\r\n\r\n",
	"HTTP/1.1 200 OK\nContent-Length: 2\n\nok",
	"HTTP/1.1 200 OK\r\nContent-Length: 2\n\r\nok",
	"\r\nHTTP/1.1  200  OK\r\nContent-Length : 02 \r\n\r\nok",
	"HTTP/1.1 200 OK\r\nX: a\r\n b\r\n\tContent-Length: 1\r\nContent-Length:\r\n 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\n X: a\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nX: a\rb\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nX Y: a\r\nZ:\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nok!",
	"HTTP/1.1 200 OK\r\nContent-Length: 2, 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nContent-Length: 2\u00a0\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
	"HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\r\nTrailer: X-Sum\r\n\r\n2\r\nok\r\n0\r\nX-Sum: 1\r\n\r\n",
	"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
	"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
	"HTTP/1.1 200 OK\r\nTransfer-Encoding: identity\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nok",
	"HTTP/1.0 200 OK\r\nConnection: keep-alive\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.0 200 OK\r\n\r\nok",
	"HTTP/1.1 200 OK\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nConnection: X-A, Close\r\nX-A: 1\r\nX-B: 2\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nContent-Type: a/b\r\nServer: a\r\nContent-Type: c/d\r\nServer: b\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nContent-Encoding: a\r\nContent-Encoding: b\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nContent-Encoding:\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nContent-Type: \t\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nServer:\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nSet-Cookie:\r\nDate:\r\nSet-Cookie: a=b\r\nDate: x\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nx: 1\r\nDate: a\r\nDate: b\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nx-a: 1\r\nSet-Cookie: a=1\r\nX-A: 2\r\nset-cookie: a=2\r\nDate: a\r\nx-A:\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 304 Not Modified\r\nContent-Length: 2\r\n\r\n",
	"HTTP/1.1 103 Early\r\nLink: x\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n",
	"ICY 200 OK\r\nContent-Length: 2\r\n\r\nok",
	"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n",
}

// FuzzAnswerBothWays has a comet answer with any bytes. Its client gets the same, whether its request went by an event
// loop or by the handler.
func FuzzAnswerBothWays(f *testing.F) {
	needsFastPath(f)
	for _, answer := range oddAnswers {
		f.Add([]byte(answer))
	}
	var answer atomic.Pointer[[]byte]
	comet := cometThatEnds(f, &answer)
	var loops *fastPath
	addrs := []string{ // no connection is kept: it may be about to end
		fuzzed(f, comet, 0, func(b *Balancer) { loops = b.fast }),
		fuzzed(f, comet, 0, func(b *Balancer) { b.fast = nil }),
	}
	for _, l := range loops.all {
		for !l.events.Post(func() {}) {
			<-time.After(time.Millisecond)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		answer.Store(&data)
		var got [2]clientSaw
		for i, addr := range addrs {
			got[i] = ask(t, addr)
		}
		if !reflect.DeepEqual(got[0], got[1]) {
			t.Errorf("%q is in an event loop\n%+v\nand in the handler\n%+v", data, got[0], got[1])
		}
	})
}

// clientSaw is an answer as its client understands it.
type clientSaw struct {
	malformed bool
	status    int
	header    http.Header
	chunked   bool
	body      string
	cut       bool // before its end
}

// ask sends a message on a new connection.
func ask(t *testing.T, addr string) (saw clientSaw) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	io.WriteString(conn, rawRequest(publish("1", "x"), "Cookie: BAYEUX_BROWSER=abcdefgh12345678901234567\r\n"))
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		if isTimeout(err) {
			t.Fatal(err)
		}
		return clientSaw{malformed: true}
	}
	body, err := io.ReadAll(res.Body)
	saw = clientSaw{status: res.StatusCode, header: res.Header, chunked: len(res.TransferEncoding) > 0, body: string(body), cut: err != nil}
	if saw.cut {
		saw.body = "" // how much of it came is a matter of time
	}
	maps.DeleteFunc(saw.header, func(name string, values []string) bool {
		return name == "Set-Cookie" && ourCookie.MatchString(values[0]) || name == "Date" && saw.status == http.StatusOK && len(values[0]) == len(http.TimeFormat)
	})
	return saw
}

// cometThatEnds answers each request but checks with these bytes, and then ends the connection.
func cometThatEnds(f *testing.F, answer *atomic.Pointer[[]byte]) (addr string) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { ln.Close() })
	serve := func(conn *net.TCPConn) {
		defer conn.Close()
		br := bufio.NewReader(conn)
		req, err := http.ReadRequest(br)
		if err != nil {
			return
		}
		if body, _ := io.ReadAll(req.Body); bytes.Equal(body, []byte(healthcheck.AskOthers)) {
			fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(sessionUnknown), sessionUnknown)
			return
		}
		conn.Write(*answer.Load())
		conn.CloseWrite()
		io.Copy(io.Discard, br) // a reset could overtake the answer
	}
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go serve(conn.(*net.TCPConn))
		}
	}()
	return ln.Addr().String()
}
