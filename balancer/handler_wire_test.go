package balancer

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/framing"
	"github.com/valyala/fasthttp"
)

// The comet gets the whole request, plus the balancer's headers.
func TestRequestOnTheWire(t *testing.T) {
	t.Parallel()
	plainOnly(t, "comets are told of https")
	testenv.Run(t, func(t *testing.T) {
		b, r := startWithRecorder(t)
		r.keeps.Store(true)
		const forwarded = "X-Forwarded-For: 127.0.0.1\r\nX-Forwarded-Proto: http\r\nX-Forwarded-Host: App.Example:81\r\n"
		const host = "Host: App.Example:81\r\n"
		for _, tc := range []struct{ name, sent, want string }{
			{"path and query, byte for byte",
				"GET /a//b/../c%2Fd/%7e;x=1?q=%20+&&=#f HTTP/1.1\r\n" + host + "\r\n",
				"GET /a//b/../c%2Fd/%7e;x=1?q=%20+&&=#f HTTP/1.1\r\n" + host + forwarded + "\r\n"},
			{"headers in their order, no defaults",
				"GET / HTTP/1.1\r\nx-b: 1\r\n" + host + "X-A: a, b \r\nX-b: 2\r\nCookie: a=b;c=\"d\"; a=e\r\n\r\n",
				"GET / HTTP/1.1\r\n" + host + "x-b: 1\r\nX-A: a, b\r\nX-b: 2\r\nCookie: a=b;c=\"d\"; a=e\r\n" + forwarded + "\r\n"},
			{"hop by hop",
				"GET / HTTP/1.1\r\n" + host + "Connection: keep-alive, X-Hop\r\nX-Hop: 1\r\nKeep-Alive: 5\r\nTE: trailers\r\n" +
					"Proxy-Connection: x\r\nUpgrade: h2c\r\nHTTP2-Settings: x\r\nX-End: 2\r\n\r\n",
				"GET / HTTP/1.1\r\n" + host + "X-End: 2\r\n" + forwarded + "\r\n"},
			{"hop by hop, on a connection that ends",
				"GET / HTTP/1.1\r\n" + host + "Connection: X-Hop, Close\r\nX-Hop: 1\r\nX-End: 2\r\n\r\n",
				"GET / HTTP/1.1\r\n" + host + "X-End: 2\r\n" + forwarded + "\r\n"},
			{"who is no proxy is not believed, and not passed on",
				"GET / HTTP/1.1\r\n" + host + "X-Forwarded-For: 1.2.3.4, 5.6.7.8\r\nX-Forwarded-Proto: https\r\nX-Forwarded-Host: evil\r\n" +
					"X-Forwarded-Port: 1\r\nX-Forwarded-Prefix: /x\r\nForwarded: for=1.2.3.4\r\nX-Real-IP: 1.2.3.4\r\n\r\n",
				"GET / HTTP/1.1\r\n" + host + forwarded + "\r\n"},
			{"what programs of CGI take for their setting",
				"GET / HTTP/1.1\r\n" + host + "proxy: http://evil\r\n\r\n",
				"GET / HTTP/1.1\r\n" + host + forwarded + "\r\n"},
			{"what hides headers of ours hides nothing",
				"GET / HTTP/1.1\r\n" + host + "Connection: X-Forwarded-For, x-forwarded-proto, Host, X-Hop\r\nX-Hop: 1\r\n\r\n",
				"GET / HTTP/1.1\r\n" + host + forwarded + "\r\n"},
			{"a body of known length",
				"PUT /x HTTP/1.1\r\n" + host + "Content-Length: 5\r\n\r\nhello",
				"PUT /x HTTP/1.1\r\n" + host + forwarded + "Content-Length: 5\r\n\r\nhello"},
			{"a body in chunks",
				"POST /x HTTP/1.1\r\n" + host + "Transfer-Encoding: chunked\r\n\r\n5;ext=1\r\nhello\r\n0\r\n\r\n",
				"POST /x HTTP/1.1\r\n" + host + forwarded + "Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n"},
			{"an empty body that was said to be empty",
				"POST /x HTTP/1.1\r\n" + host + "Content-Length: 0\r\n\r\n",
				"POST /x HTTP/1.1\r\n" + host + forwarded + "Content-Length: 0\r\n\r\n"},
			{"no body",
				"DELETE /x HTTP/1.1\r\n" + host + "\r\n",
				"DELETE /x HTTP/1.1\r\n" + host + forwarded + "\r\n"},
			{"a body of a GET",
				"GET /x HTTP/1.1\r\n" + host + "Content-Length: 2\r\n\r\nhi",
				"GET /x HTTP/1.1\r\n" + host + forwarded + "Content-Length: 2\r\n\r\nhi"},
			{"any method",
				"PROPFIND /x HTTP/1.1\r\n" + host + "\r\n",
				"PROPFIND /x HTTP/1.1\r\n" + host + forwarded + "\r\n"},
			{"absolute form",
				"GET http://App.Example:81/p?q HTTP/1.1\r\nHost: other\r\n\r\n",
				"GET /p?q HTTP/1.1\r\n" + host + forwarded + "\r\n"},
			{"the whole server",
				"OPTIONS * HTTP/1.1\r\n" + host + "\r\n",
				"OPTIONS * HTTP/1.1\r\n" + host + forwarded + "\r\n"},
			{"HTTP/1.0 without a host, of which nothing is told",
				"GET /old HTTP/1.0\r\n\r\n",
				"GET /old HTTP/1.1\r\nHost: ADDR\r\nX-Forwarded-For: 127.0.0.1\r\nX-Forwarded-Proto: http\r\n\r\n"},
			{"HTTP/1.0",
				"GET /old HTTP/1.0\r\n" + host + "\r\n",
				"GET /old HTTP/1.1\r\n" + host + forwarded + "\r\n"},
			{"a Bayeux body",
				"POST /cometd/x?y HTTP/1.1\r\n" + host + "content-type: application/json\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n4\r\n[{}]\r\n0\r\n\r\n",
				"POST /cometd/x?y HTTP/1.1\r\n" + host + "content-type: application/json\r\n" + forwarded + "Content-Length: 4\r\n\r\n[{}]"},
			{"Expect, which is met here",
				"POST /x HTTP/1.1\r\n" + host + "Expect: 100-continue\r\nContent-Length: 2\r\n\r\nhi",
				"POST /x HTTP/1.1\r\n" + host + forwarded + "Content-Length: 2\r\n\r\nhi"},
		} {
			answer := b.raw(tc.sent)
			select {
			case got := <-r.got:
				if want := strings.ReplaceAll(tc.want, "ADDR", r.addr); got != want {
					t.Errorf("%s:\n%q\nwant\n%q", tc.name, got, want)
				}
			default:
				t.Errorf("%s: not passed on: %q", tc.name, answer)
			}
			if !strings.HasSuffix(answer, "ok") {
				t.Errorf("%s: answer %q", tc.name, answer)
			}
		}
	})
}

// A path is that of the endpoint however it is written, and goes on as it came: a handshake there
// gets a cookie.
func TestPathsOfTheEndpoint(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, r := startWithRecorder(t)
		r.keeps.Store(true)
		for path, bayeux := range map[string]bool{
			"/cometd": true, "/cometd;jsessionid=node01": true, "/cometd;jsessionid=node01?a=b": true, "/cometd/handshake;jsessionid=node01": true,
			"//cometd": true, "/a/%2e%2e/cometd": true, "/%63ometd": true, "/cometd%2Fhandshake": true, "/cometd/../admin": true, "/cometdx": false, "/cometdx;/cometd": false, "/cometd%3Bx": false,
			"/x?/cometd;": false,
		} {
			const handshake = `[{"channel":"/meta/handshake"}]`
			answer := b.raw("POST " + path + " HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: 31\r\n\r\n" + handshake)
			if got := <-r.got; !strings.HasPrefix(got, "POST "+path+" HTTP/1.1\r\n") || strings.Contains(answer, "Set-Cookie: BAYEUX_BROWSER=") != bayeux {
				t.Errorf("%s: the comet got %q, the client %q", path, got, answer)
			}
		}
	})
}

// Malformed and smuggling requests reach no comet.
func TestRefusedOnTheWire(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, r := startWithRecorder(t)
		const host = "Host: h\r\n"
		for name, tc := range map[string]struct{ sent, status string }{
			"CONNECT":              {"CONNECT a:80 HTTP/1.1\r\n" + host + "\r\n", "405"},
			"TRACE":                {"TRACE / HTTP/1.1\r\n" + host + "\r\n", "405"},
			"version":              {"GET / HTTP/1.2\r\n" + host + "\r\n", "505"},
			"HTTP/2 preface":       {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "400"},
			"a folded header":      {"GET / HTTP/1.1\r\n" + host + "X-F: a\r\n b\r\n\r\n", "400"},
			"no host":              {"GET / HTTP/1.1\r\n\r\n", "400"},
			"two hosts":            {"GET / HTTP/1.1\r\n" + host + host + "\r\n", "400"},
			"two lengths":          {"POST / HTTP/1.1\r\n" + host + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab", "400"},
			"a length and chunks":  {"POST / HTTP/1.1\r\n" + host + "content-length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nGET /smuggled HTTP/1.1\r\n" + host + "\r\n", "400"},
			"chunks and a length":  {"POST /cometd HTTP/1.1\r\n" + host + "Transfer-Encoding: chunked\r\nContent-Length: 4\r\n\r\n4\r\n[{}]\r\n0\r\n\r\n", "400"},
			"signed length":        {"POST / HTTP/1.1\r\n" + host + "Content-Length: +1\r\n\r\na", "400"},
			"unknown coding":       {"POST / HTTP/1.1\r\n" + host + "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", "400"},
			"space before colon":   {"POST / HTTP/1.1\r\n" + host + "Transfer-Encoding : chunked\r\n\r\n0\r\n\r\n", "400"},
			"expectation":          {"POST / HTTP/1.1\r\n" + host + "Expect: miracles\r\nContent-Length: 1\r\n\r\na", "417"},
			"a head that is long":  {"GET / HTTP/1.1\r\n" + host + "X: " + strings.Repeat("x", 20_000) + "\r\n\r\n", "431"},
			"an upgrade with body": {"GET /cometd HTTP/1.1\r\n" + host + "Connection: Upgrade\r\nUpgrade: websocket\r\nContent-Length: 1\r\n\r\na", "400"},
			"no HTTP":              {"hello\r\n\r\n", "400"},
		} {
			got := b.raw(tc.sent)
			if !strings.HasPrefix(got, "HTTP/1.1 "+tc.status+" ") || strings.Count(got, "HTTP/1.1") != 1 {
				t.Errorf("%s: %q", name, got)
			}
			select {
			case sent := <-r.got:
				t.Errorf("%s: the comet got %q", name, sent)
			default:
			}
		}
	})
}

// The client gets the whole answer, less the hop-by-hop headers.
func TestAnswerOnTheWire(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, r := startWithRecorder(t)
		for _, tc := range []struct{ name, method, answer, want string }{
			{"headers", "GET",
				"HTTP/1.1 203 Fine So\r\nserver: S\r\nEtag: 1\r\nSet-Cookie: a=1; Path=/\r\nSet-Cookie: a=2\r\nConnection: X-Hop, keep-alive\r\nX-Hop: 1\r\nKeep-Alive: timeout=5\r\nContent-Length: 2\r\n\r\nok",
				"HTTP/1.1 203 Fine So\r\nServer: S\r\nContent-Length: 2\r\nEtag: 1\r\nSet-Cookie: a=1; Path=/\r\nSet-Cookie: a=2\r\nConnection: close\r\n\r\nok"},
			{"HEAD", "HEAD",
				"HTTP/1.1 200 OK\r\nContent-Length: 1234567\r\nConnection: close\r\n\r\n",
				"HTTP/1.1 200 OK\r\nContent-Length: 1234567\r\nConnection: close\r\n\r\n"},
			{"204", "GET",
				"HTTP/1.1 204 No Content\r\nX: 1\r\n\r\n",
				"HTTP/1.1 204 No Content\r\nX: 1\r\nConnection: close\r\n\r\n"},
			{"304", "GET",
				"HTTP/1.1 304 Not Modified\r\nEtag: \"x\"\r\nContent-Length: 99\r\n\r\n",
				"HTTP/1.1 304 Not Modified\r\nContent-Length: 99\r\nEtag: \"x\"\r\nConnection: close\r\n\r\n"},
			{"chunks, with a trailer", "GET",
				"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: X-Sum\r\n\r\n3\r\nabc\r\n4\r\ndefg\r\n0\r\nX-Sum: 7\r\n\r\n",
				"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: X-Sum\r\nConnection: close\r\n\r\n7\r\nabcdefg\r\n0\r\nX-Sum: 7\r\n\r\n"},
			{"a length, although a trailer is announced", "GET",
				"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTrailer: X-Sum\r\n\r\nok",
				"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTrailer: X-Sum\r\nConnection: close\r\n\r\nok"},
			{"until the end", "GET",
				"HTTP/1.0 200 OK\r\n\r\nabc",
				"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nConnection: close\r\n\r\n3\r\nabc\r\n0\r\n\r\n"},
			{"interim answers", "GET",
				"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nx",
				"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nConnection: close\r\n\r\nx"},
			{"not modified in any way", "GET",
				"HTTP/1.1 302 Found\r\nLocation: /a//b?c\r\nContent-Encoding: gzip\r\nContent-Length: 0\r\n\r\n",
				"HTTP/1.1 302 Found\r\nContent-Encoding: gzip\r\nContent-Length: 0\r\nLocation: /a//b?c\r\nConnection: close\r\n\r\n"},
		} {
			r.answer.Store(tc.answer)
			if got := b.raw(tc.method + " /p HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"); got != tc.want {
				t.Errorf("%s:\n%q\nwant\n%q", tc.name, got, tc.want)
			}
			<-r.got
		}
		// A client of HTTP/1.0 knows no chunks.
		r.answer.Store("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n3\r\ndef\r\n0\r\n\r\n")
		if got, want := b.raw("GET /p HTTP/1.0\r\n\r\n"), "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nabcdef"; got != want {
			t.Errorf("HTTP/1.0:\n%q\nwant\n%q", got, want)
		}
		<-r.got
		// Invalid and truncated answers never look complete.
		for _, broken := range []string{"nonsense\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nabc", "HTTP/1.1 101 Switching Protocols\r\n\r\n"} {
			r.answer.Store(broken)
			if got := b.raw("GET /p HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.1 502 ") || strings.Contains(got, "<") {
				t.Errorf("%q: %q", broken, got)
			}
			<-r.got
		}
		r.answer.Store("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n")
		if got := b.raw("GET /p HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"); strings.HasSuffix(got, "0\r\n\r\n") {
			t.Errorf("an answer cut short was passed on as whole: %q", got)
		}
	})
}

// The connection closes after the answer, however the client asks for that.
func TestConnectionEndsWhenAsked(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, r := startWithRecorder(t)
		for _, request := range []string{
			"GET /p HTTP/1.1\r\nHost: h\r\nConnection: Close\r\n\r\n",
			"POST /cometd HTTP/1.1\r\nHost: h\r\nConnection: keep-alive, CLOSE\r\nContent-Length: 2\r\n\r\n[]",
		} {
			conn := b.connection()
			conn.SetDeadline(time.Now().Add(20 * time.Second))
			io.WriteString(conn, request)
			if got, err := io.ReadAll(conn); err != nil || !strings.Contains(string(got), "\r\nConnection: close\r\n") {
				t.Errorf("%q: %v, %q", request, err, got)
			}
			select {
			case <-r.got:
			default:
			}
		}
	})
}

// A request whose answer stalls is not resent.
func TestUnfinishedAnswerIsWaitedForOnce(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		for _, begins := range []string{"HTTP/1.1 200 OK\r\nContent-Le", "HTTP/1.1 200 OK\nContent-Length: 2\n"} {
			var asked atomic.Int64
			cfg := quickConfig()
			cfg.Limits.UpstreamTimeout = 100 * time.Millisecond
			cfg.CheckInterval = time.Hour
			ln := testenv.Listen(t)
			go func() {
				for {
					conn, err := ln.Accept()
					if err != nil {
						return
					}
					go func() {
						defer conn.Close()
						br := bufio.NewReader(conn)
						for {
							req, err := http.ReadRequest(br)
							if err != nil {
								return
							}
							if body, _ := io.ReadAll(req.Body); bytes.Contains(body, []byte("halleycheck")) {
								io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n[{}]")
								continue
							}
							asked.Add(1)
							io.WriteString(conn, begins)
						}
					}()
				}
			}()
			cfg.Comets = []string{"http://" + ln.Addr().String()}
			b := runBalancer(t, cfg, nil)
			if got := b.raw("GET /p HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.1 504 ") {
				t.Errorf("answered %q", got)
			}
			b.until("the server has read the request", func() bool { return asked.Load() > 0 })
			if n := asked.Load(); n != 1 {
				t.Errorf("asked %d times", n)
			}
		}
	})
}

// FuzzForward sends arbitrary bytes to a balancer. Each request that the comet reads was written as one by the
// balancer, and net/http and fasthttp parse it alike.
func FuzzForward(f *testing.F) {
	for _, tc := range hostiles {
		if len(tc.sent) < 2000 {
			f.Add([]byte(strings.NewReplacer("{P}", "/cometd", "{B}", "").Replace(tc.sent) + behind))
			f.Add([]byte(strings.NewReplacer("{P}", "/page", "{B}", "").Replace(tc.sent) + behind))
		}
	}
	f.Add([]byte("POST /cometd HTTP/1.1\r\nHost: h\r\nContent-Length: 76\r\n\r\n" + connectBody("1", "abc")))
	comet := newTap(f)
	addr := startFuzzBalancer(f, comet.addr, quickConfig().Limits.MaxIdle, applyFastPathSetting)
	f.Fuzz(func(t *testing.T, raw []byte) {
		conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: fuzzClientIP}}).Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(10 * time.Second))
		conn.Write(raw) // may fail when a refusal has closed the connection
		conn.(testenv.Conn).CloseWrite()
		if _, err := io.Copy(io.Discard, conn); err != nil && isTimeout(err) {
			t.Fatalf("the connection does not end: %q", raw)
		}
		for _, r := range comet.take() {
			// Half a request is half of what the client sent, and ends its connection.
			if !strings.HasPrefix(r, brokenMark) {
				checkForwarded(t, raw, r)
			}
		}
	})
}

// fuzzClientIP is the address of FuzzForward's client. On Linux it is one that no generated request is likely to contain.
var fuzzClientIP = testenv.LoopbackIP(net.IPv4(127, 9, 8, 7))

// addedHeader is what the balancer writes of the client, once in each request.
var addedHeader = regexp.MustCompile(`\r\nX-Forwarded-For: [^\r\n]*` + regexp.QuoteMeta(fuzzClientIP.String()) + `\r\nX-Forwarded-Proto: http\r\n`)

// checkForwarded looks at one request as the comet got it.
func checkForwarded(t *testing.T, raw []byte, request string) {
	t.Helper()
	head, _, _ := strings.Cut(request, "\r\n\r\n")
	if len(addedHeader.FindAllString(head+"\r\n", -1)) != 1 {
		t.Errorf("not written by the balancer: %q\nof %q", request, raw)
	}
	if odd := framing.Inspect([]byte(head[strings.Index(head, "\r\n")+2:] + "\r\n\r\n")).Ambiguity; odd != "" {
		t.Errorf("%q: %s\nof %q", request, odd, raw)
	}
	// The comet read it by net/http, to its end.
	std, err := http.ReadRequest(bufio.NewReader(strings.NewReader(request)))
	if err != nil {
		t.Fatalf("%q: %v\nof %q", request, err, raw)
	}
	body, err := io.ReadAll(std.Body)
	if err != nil {
		t.Fatalf("%q: %v\nof %q", request, err, raw)
	}
	var fast fasthttp.Request
	in := bufio.NewReaderSize(strings.NewReader(request), 64<<10)
	if err := fast.Read(in); err != nil {
		t.Fatalf("fasthttp: %q: %v\nof %q", request, err, raw)
	}
	if rest, _ := io.ReadAll(in); len(rest) > 0 && len(fast.Body()) > 0 {
		t.Errorf("fasthttp leaves %q of %q\nof %q", rest, request, raw)
	}
	if std.Method != string(fast.Header.Method()) || std.Host != string(fast.Header.Host()) || std.RequestURI != string(fast.Header.RequestURI()) {
		t.Errorf("%s %q %q, or %s %q %q: %q", std.Method, std.RequestURI, std.Host, fast.Header.Method(), fast.Header.RequestURI(), fast.Header.Host(), raw)
	}
	if len(fast.Body()) > 0 && !bytes.Equal(body, fast.Body()) {
		t.Errorf("body %q, or %q: %q", body, fast.Body(), raw)
	}
}
