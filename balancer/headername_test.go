package balancer

import (
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
)

// Some programs know Sec-WebSocket-Key, ETag or x-api-key in this one spelling.
func TestNamesOfRequestsPassAsTheyCame(t *testing.T) {
	b, r := recording(t)
	r.keeps.Store(true)
	const names = "Sec-WebSocket-Key: a\r\nx-api-key: b\r\nX-API-Key: c\r\nDNT: 1\r\ncontent-TYPE: application/json\r\n"
	for way, request := range map[string]string{
		"page":    "GET /page HTTP/1.1\r\nHost: h\r\n" + names + "\r\n",
		"message": "POST /cometd HTTP/1.1\r\nHost: h\r\nConnection: close\r\n" + names + "Content-Length: 36\r\n\r\n" + `[{"channel":"/a","clientId":"none"}]`,
		"upgrade": "GET /cometd HTTP/1.1\r\nHost: h\r\nconnection: upgrade\r\nupgrade: websocket\r\n" + names + "\r\n",
	} {
		b.raw(request)
		if got := <-r.got; !strings.Contains(got, "\r\n"+names) {
			t.Errorf("%s: %q", way, got)
		}
	}
}

// However a name is spelled, what is not believed is not passed on, and framing is framing.
func TestNamesAreKnownInAnySpelling(t *testing.T) {
	plainOnly(t, "comets are told of https")
	b, r := recording(t, func(c *Config) { c.RequestIDHeader = "X-Request-ID" })
	spellings := []func(string) string{strings.ToLower, strings.ToUpper, func(name string) string {
		return strings.ToLower(name[:1]) + strings.ToUpper(name[1:])
	}}
	for _, spelled := range spellings {
		var sent strings.Builder
		for _, name := range []string{
			"X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Prefix", "Forwarded", "X-Real-IP",
			"X-Request-ID", "Proxy", "Proxy-Authorization", "Proxy-Connection", "Keep-Alive", "TE", "HTTP2-Settings", "X-Hop",
		} {
			sent.WriteString(spelled(name) + ": evil\r\n")
		}
		b.raw("POST /page HTTP/1.1\r\n" + spelled("Host") + ": h\r\n" + sent.String() + spelled("Connection") + ": x-hop\r\n" +
			spelled("Expect") + ": 100-continue\r\n" + spelled("Transfer-Encoding") + ": chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n")
		got := <-r.got
		id := regexp.MustCompile(`X-Request-ID: [0-9a-f]{32}\r\n`).FindString(got)
		want := "POST /page HTTP/1.1\r\nHost: h\r\nX-Forwarded-For: 127.0.0.1\r\nX-Forwarded-Proto: http\r\nX-Forwarded-Host: h\r\n" +
			id + "Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n"
		if id == "" || got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}

// Of a name that came in several spellings the last one is kept.
func TestNamesOfAnswersPassAsTheyCame(t *testing.T) {
	b, r := recording(t, func(c *Config) { c.RequestIDHeader = "X-Request-ID" })
	id := regexp.MustCompile(`\r\nX-Request-ID: [0-9a-f]{32}\r\n`)
	const names = "ETag: \"x\"\r\nx-a: 1\r\nWWW-Authenticate: Basic\r\nLast-Modified: x\r\nX-b: 2\r\nx-A: 3\r\n"
	for _, tc := range []struct{ name, request, answer, want string }{
		{"of known length", "GET /p HTTP/1.1",
			names + "connection: x-HOP\r\nX-Hop: 1\r\nx-request-id: of the comet\r\nContent-Length: 2\r\n\r\nok",
			"Content-Length: 2\r\nETag: \"x\"\r\nx-A: 1\r\nWWW-Authenticate: Basic\r\nLast-Modified: x\r\nX-b: 2\r\nx-A: 3\r\n\r\nok"},
		{"in chunks, with trailers", "GET /p HTTP/1.1",
			names + "Transfer-Encoding: chunked\r\nTrailer: x-sum, X-SIZE\r\n\r\n2\r\nok\r\n0\r\nX-Sum: 7\r\nx-size: 2\r\n\r\n",
			"Transfer-Encoding: chunked\r\nETag: \"x\"\r\nx-A: 1\r\nWWW-Authenticate: Basic\r\nLast-Modified: x\r\nX-b: 2\r\nx-A: 3\r\nTrailer: x-sum, X-SIZE\r\n" +
				"\r\n2\r\nok\r\n0\r\nx-sum: 7\r\nX-SIZE: 2\r\n\r\n"},
		{"until the end", "GET /p HTTP/1.0",
			names + "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
			"ETag: \"x\"\r\nx-A: 1\r\nWWW-Authenticate: Basic\r\nLast-Modified: x\r\nX-b: 2\r\nx-A: 3\r\nConnection: close\r\n\r\nok"},
		{"to an upgrade", "GET /cometd HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: websocket",
			"Sec-WebSocket-Version: 13\r\nContent-Length: 0\r\n\r\n",
			"Content-Length: 0\r\nSec-WebSocket-Version: 13\r\n\r\n"},
	} {
		r.answer.Store("HTTP/1.1 200 OK\r\n" + tc.answer)
		got := b.raw(tc.request + "\r\nHost: h\r\n\r\n")
		<-r.got
		if ids := id.FindAllString(got, -1); len(ids) > 1 || len(ids) == 0 && tc.name != "until the end" {
			t.Errorf("%s: ids %q", tc.name, ids)
		}
		if got = id.ReplaceAllString(got, "\r\n"); got != "HTTP/1.1 200 OK\r\n"+tc.want {
			t.Errorf("%s:\n%q\nwant\n%q", tc.name, got, tc.want)
		}
	}
}

// What a comet wrote is forgotten when the balancer answers in its place.
func TestNamesOfOwnAnswers(t *testing.T) {
	b, r := recording(t)
	r.answer.Store("HTTP/1.1 200 OK\r\ncache-control: x\r\nContent-Length: 9\r\n\r\ncut")
	if got := b.raw("GET /p HTTP/1.1\r\nHost: h\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.1 502 ") || !strings.Contains(got, "\r\nCache-Control: no-store\r\n") {
		t.Errorf("%q", got)
	}
}

// It is forgotten, too, when another answer takes the place of one that broke.
func TestNamesOfTheSecondAnswer(t *testing.T) {
	var tries atomic.Int32
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		conn, _ := hijack(w)
		defer conn.Close()
		if tries.Add(1) == 1 {
			io.WriteString(conn, "HTTP/1.1 200 OK\r\nx-a: 1\r\nContent-Length: 9\r\n\r\ncut")
			return
		}
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nX-A: 2\r\netag: 3\r\nContent-Length: 2\r\n\r\n[]")
	})
	b := run(t, quick(), gossipOf(a))
	got := b.raw("POST /cometd HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: " + strconv.Itoa(len(handshake)) + "\r\n\r\n" + handshake)
	if !strings.Contains(got, "\r\nX-A: 2\r\netag: 3\r\n") || tries.Load() != 2 {
		t.Errorf("after %d tries: %q", tries.Load(), got)
	}
}

func TestWebSocketWithoutACometIsSpelledAsInTheRFC(t *testing.T) {
	t.Parallel()
	b, _ := nobody(t, quick())
	_, _, head := b.rawUpgrade("/cometd", "", "")
	if !strings.HasPrefix(head, "HTTP/1.1 101 ") || !strings.Contains(head, "\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n") {
		t.Errorf("%q", head)
	}
}
