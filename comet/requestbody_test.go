package comet

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
)

// inside would be a request if one in front of it ended too early.
const inside = "GET /inside HTTP/1.1\r\nHost: x\r\n\r\n"

// Of what a client sends as one request nothing is answered as another, in whatever server the comet's handler
// is mounted in.
func TestOneRequestIsOne(t *testing.T) {
	t.Parallel()
	form := "--B\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n1\r\n--B--\r\n" + strings.Repeat("\r\n", 3000) + inside
	length := func(body string) string { return fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(body), body) }
	for _, c := range []struct {
		name, sent string
		status     string
		goesOn     bool   // the connection takes another request
		not        string // servers in which it is no matter of the handler
	}{
		{"a form", "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Type: multipart/form-data; boundary=B\r\n" + length(form), "400", true, ""},
		{"a GET with a form", "GET /cometd HTTP/1.1\r\nHost: x\r\nContent-Type: multipart/form-data; boundary=B\r\n" + length(form), "400", true, ""},
		{"a GET with a body", "GET /cometd HTTP/1.1\r\nHost: x\r\n" + length(inside), "400", true, ""},
		{"a body elsewhere", "POST /x HTTP/1.1\r\nHost: x\r\n" + length(inside), "404", true, ""},
		{"chunks elsewhere", "POST /x HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n4\r\n[{}]\r\n0\r\n\r\n", "404", true, ""},
		{"a body of HTTP/1.0", "POST /cometd HTTP/1.0\r\nConnection: keep-alive\r\n" + length(inside), "400", true, ""},
		{"trailers", "POST /cometd HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n4\r\n[{}]\r\n0\r\nX: 1\n\n" + inside, "200", false, "plain streaming"},
		{"trailers behind nothing", "POST /cometd HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nX: 1\n\n" + inside, "400", false, "plain streaming"},
		{"a length and chunks", "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: 99\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n" + inside, "400", false, ""},
		{"identity and a length", "POST /cometd HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: identity\r\nContent-Length: 4\r\n\r\n[{}]" + inside, "400", false, ""},
		{"a bare LF", "POST /cometd HTTP/1.1\r\nHost: x\r\nX: 1\nContent-Length: 4\r\n\r\n[{}]" + inside, "400", false, ""},
		{"a head that ends in bare LFs", "GET /cometd HTTP/1.1\r\nHost: x\n\n" + inside, "400", false, ""},
		{"a folded length", "POST /cometd HTTP/1.1\r\nHost: x\r\nX: 1\r\n Content-Length: 99\r\nContent-Length: 4\r\n\r\n[{}]" + inside, "400", false, ""},
		{"a space in a name", "POST /cometd HTTP/1.1\r\nHost: x\r\nContent Length: 99\r\nContent-Length: 4\r\n\r\n[{}]" + inside, "400", false, ""},
		{"a body that is too large", "POST /cometd HTTP/1.1\r\nHost: x\r\n" + length(strings.Repeat(" ", 200<<10)) + inside, "413", false, "plain"},
		{"a broken chunk", "POST /cometd HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n4\r\n[{}]xx" + inside, "400", false, ""},
	} {
		for _, server := range []string{"own", "plain", "streaming"} {
			if strings.Contains(c.not, server) {
				continue
			}
			t.Run(c.name+"/"+server, func(t *testing.T) {
				conn := dialMounted(t, server)
				go io.WriteString(conn, c.sent+"GET /behind HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n") // a refusal may come before all of it is read
				all, _ := io.ReadAll(conn)                                                                     // what was left unread may turn its end into a reset
				got := string(all)
				if !strings.HasPrefix(got, "HTTP/1.1 "+c.status+" ") {
					t.Errorf("answered %q, not %s", got, c.status)
				}
				goesOn := c.goesOn
				if server != "own" && strings.Contains(c.sent, "multipart") {
					goesOn = false // nobody knows how it was read
				}
				want := 1
				if goesOn {
					want = 2
				}
				if n := strings.Count(got, "HTTP/1.1 "); n != want {
					t.Errorf("%d answers, not %d: %q", n, want, got)
				}
			})
		}
	}
}

// dialMounted connects to a comet's own server, or to another in which its handler is mounted.
func dialMounted(t *testing.T, server string) net.Conn {
	t.Helper()
	f := startTCP(t, nil)
	if server != "own" {
		ln, err := net.Listen("tcp4", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		theirs := &fasthttp.Server{Handler: f.Handler, MaxRequestBodySize: 1 << 20}
		if server == "streaming" {
			theirs.StreamRequestBody, theirs.MaxRequestBodySize = true, 8 // read in advance
		}
		served := make(chan error, 1)
		go func() { served <- theirs.Serve(ln) }()
		t.Cleanup(func() {
			theirs.Shutdown()
			<-served
		})
		f.dial = func() (net.Conn, error) { return net.Dial("tcp4", ln.Addr().String()) }
	}
	conn, err := f.dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(patience))
	return conn
}
