package comet

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

const handshakeBody = `[{"channel":"/meta/handshake","id":"1"}]`

// Requests that are no Bayeux, or come in an unusual form.
func TestHTTP(t *testing.T) {
	t.Parallel()
	big := `[{"channel":"/b","data":"` + strings.Repeat("x", 64<<10) + `"}]`
	encoded := strings.NewReplacer("[", "%5B", "{", "%7B", `"`, "%22", "}", "%7D", "]", "%5D").Replace(handshakeBody)
	for _, c := range []struct {
		name, method, path, body, headers string
		status                            int
		refused                           refusalReason
		holds                             string
	}{
		{name: "trailing slash", method: "POST", path: "/cometd/", body: handshakeBody, status: 200, holds: `"successful":true`},
		{name: "below the path", method: "POST", path: "/cometd/connect/x?y=1", body: handshakeBody, status: 200, holds: `"successful":true`},
		{name: "beside the path", method: "POST", path: "/cometdx", body: handshakeBody, status: 404, refused: refusedPath},
		{name: "elsewhere", method: "GET", path: "/", status: 404, refused: refusedPath},
		{name: "out of the path", method: "POST", path: "/cometd/../x", body: handshakeBody, status: 404, refused: refusedPath},
		{name: "any content type", method: "POST", path: "/cometd", body: handshakeBody, headers: "Content-Type: text/plain", status: 200, holds: `"successful":true`},
		{name: "form", method: "POST", path: "/cometd", body: "message=" + encoded, headers: "Content-Type: application/x-www-form-urlencoded; charset=utf-8", status: 200, holds: `"successful":true`},
		{name: "form of two", method: "POST", path: "/cometd", body: `message=%7B"channel":"/b"%7D&message=[%7B"channel":"/c"%7D]`, headers: "Content-Type: application/x-www-form-urlencoded", status: 200, holds: `"/c"`},
		{name: "form without message", method: "POST", path: "/cometd", body: `a=b`, headers: "Content-Type: application/x-www-form-urlencoded", status: 400, refused: refusedJSON},
		{name: "JSON labelled as a form", method: "POST", path: "/cometd", body: handshakeBody, headers: "Content-Type: application/x-www-form-urlencoded", status: 200, holds: `"successful":true`},
		{name: "broken JSON", method: "POST", path: "/cometd", body: `[{"channel":`, status: 400, refused: refusedJSON, holds: "not valid JSON"},
		{name: "not UTF-8", method: "POST", path: "/cometd", body: "[{\"channel\":\"\xff\"}]", status: 400, refused: refusedJSON},
		{name: "empty", method: "POST", path: "/cometd", status: 400, refused: refusedJSON},
		{name: "no messages", method: "POST", path: "/cometd", body: `[1]`, status: 400, refused: refusedShape},
		{name: "a field twice", method: "POST", path: "/cometd", body: `[{"clientId":"a","clientId":"b"}]`, status: 400, refused: refusedShape},
		{name: "too large", method: "POST", path: "/cometd", body: big, status: 413, refused: refusedTooLarge, holds: "too large: the server's max-message-size is 65536 bytes"},
		{name: "handshake not first and not alone", method: "POST", path: "/cometd", body: `[{"channel":"/b"},{"channel":"/meta/handshake"}]`, status: 400, refused: refusedAlone, holds: "only message"},
		{name: "method", method: "PUT", path: "/cometd", body: handshakeBody, status: 405, refused: refusedMethod},
		{name: "plain GET", method: "GET", path: "/cometd", status: 400, refused: refusedTransport},
		{name: "bad upgrade", method: "GET", path: "/cometd", headers: "Connection: Upgrade\nUpgrade: websocket", status: 400, refused: refusedTransport},
		{name: "JSONP", method: "GET", path: "/cometd?jsonp=j.cb_1&message=" + encoded, status: 200, holds: `/**/j.cb_1([{"id":"1","channel":"/meta/handshake"`},
		{name: "JSONP, script", method: "GET", path: "/cometd?jsonp=alert(1)&message=" + encoded, status: 400, refused: refusedCallback},
		{name: "JSONP without message", method: "GET", path: "/cometd?jsonp=cb", status: 400, refused: refusedJSON},
		{name: "same origin", method: "POST", path: "/cometd", body: handshakeBody, headers: "Origin: https://comet.example", status: 200, holds: `"successful":true`},
		{name: "foreign origin", method: "POST", path: "/cometd", body: handshakeBody, headers: "Origin: https://evil.example", status: 403, refused: refusedOrigin, holds: "origin"},
		{name: "foreign origin, upgrade", method: "GET", path: "/cometd", headers: "Origin: https://evil.example\nConnection: Upgrade\nUpgrade: websocket", status: 403, refused: refusedOrigin},
		{name: "preflight", method: "OPTIONS", path: "/cometd", headers: "Origin: https://comet.example", status: 200},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				f := start(t, nil)
				var headers []string
				if c.headers != "" {
					headers = strings.Split(c.headers, "\n")
				}
				r := f.request(c.method, c.path, c.body, headers...)
				if r.status != c.status {
					t.Errorf("status %d, want %d: %s", r.status, c.status, r.body)
				}
				mustHold(t, r.body, c.holds)
				want := 0.0
				if c.refused != "" {
					want = 1
				}
				if got := f.refusals(c.refused); c.refused != "" && got != want {
					t.Errorf("%s counted %v times", c.refused, got)
				}
				if c.status == 200 && c.method != "OPTIONS" && string(r.header.Peek("X-Content-Type-Options")) != "nosniff" {
					t.Error("no nosniff")
				}
			})
		})
	}
}

// A path is that of the endpoint however it is written.
func TestPathsOfTheEndpoint(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		for path, want := range map[string]string{
			"/cometd": "200", "/cometd;jsessionid=node01": "200", "/cometd;a=b;c/handshake;d": "200", "/%63ometd%2Fhandshake": "200",
			"//cometd": "200", "/a/../cometd": "404", "/cometdx": "404", "/cometdx;/cometd": "404", "/cometd%3Bx": "404", "/cometd/../admin": "404", "/cometd;a/../admin;/cometd": "404",
		} {
			conn, err := f.dial()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.SetDeadline(deadline(t))
			fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", path, len(handshakeBody), handshakeBody)
			if got, err := io.ReadAll(conn); !strings.HasPrefix(string(got), "HTTP/1.1 "+want+" ") {
				t.Errorf("%s: %q, %v, want %s", path, got, err, want)
			}
		}
	})
}

// A request whose body has two lengths is refused, and what follows it on the
// connection is not read as another.
func TestFramedTwice(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		const chunks = "Transfer-Encoding: chunked\r\n"
		for _, headers := range []string{"content-length: 4\r\n" + chunks, chunks + "Content-Length: 4\r\n"} {
			f := start(t, nil)
			conn, err := f.dial()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			const body = "4\r\n[{}]\r\n0\r\n\r\n"
			if _, err := io.WriteString(conn, "POST /cometd HTTP/1.1\r\nHost: x\r\n"+headers+"\r\n"+body+"GET /smuggled HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			conn.SetReadDeadline(deadline(t))
			all, _ := io.ReadAll(conn) // what was left unread may turn its end into a reset
			if got := string(all); !strings.HasPrefix(got, "HTTP/1.1 400 ") || !strings.Contains(got, "Connection: close\r\n") || strings.Count(got, "HTTP/1.1") != 1 {
				t.Errorf("%q: answer %q", headers, got)
			}
			if n := f.refusals(refusedHTTP); n != 1 {
				t.Errorf("counted %v times", n)
			}
		}
	})
}

// What fasthttp cannot read as a request is answered and counted, too.
func TestNotHTTP(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, sent, status string
		why                refusalReason
	}{
		{"garbage", "\x16\x03\x01 hello\r\n\r\n", "HTTP/1.1 400 ", refusedHTTP},
		{"header too large", "GET /cometd?x=" + strings.Repeat("x", 19<<10) + " HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 431 ", refusedHeader},
		{"body too large", "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: 2000000\r\n\r\n", "HTTP/1.1 413 ", refusedTooLarge},
		{"too slow", "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n[", "HTTP/1.1 408 ", refusedSlow},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				f := start(t, nil)
				conn, err := f.dial()
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				if _, err := io.WriteString(conn, c.sent); err != nil {
					t.Fatal(err)
				}
				conn.SetReadDeadline(time.Now().Add(f.cfg.ReadTimeout + time.Second))
				answer := make([]byte, len(c.status))
				if _, err := io.ReadFull(conn, answer); err != nil || string(answer) != c.status {
					t.Errorf("answer %q (%v)", answer, err)
				}
				if n := f.refusals(c.why); n != 1 {
					t.Errorf("%s counted %v times", c.why, n)
				}
			})
		})
	}
}

func TestCORS(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.Origins, c.CORSHeaders = []string{"https://a.example"}, []string{"traceparent"} })
		for _, method := range []string{"POST", "OPTIONS"} {
			r := f.request(method, "/cometd", handshakeBody, "Origin: https://a.example")
			if got := string(r.header.Peek("Access-Control-Allow-Origin")); got != "https://a.example" {
				t.Errorf("%s: allow-origin %q", method, got)
			}
			if got := string(r.header.Peek("Access-Control-Allow-Credentials")); got != "true" {
				t.Errorf("%s: allow-credentials %q", method, got)
			}
			if got := string(r.header.Peek("Access-Control-Allow-Headers")); strings.HasSuffix(got, ", traceparent") != (method == "OPTIONS") {
				t.Errorf("%s: allow-headers %q", method, got)
			}
		}
		// An error must be readable too.
		r := f.request("POST", "/cometd", "x", "Origin: https://a.example")
		if r.status != 400 || string(r.header.Peek("Access-Control-Allow-Origin")) != "https://a.example" {
			t.Errorf("%d %s", r.status, r.header)
		}
		r = f.request("POST", "/cometd", handshakeBody, "Origin: https://b.example")
		if r.status != 403 || len(r.header.Peek("Access-Control-Allow-Origin")) > 0 {
			t.Errorf("%d %s", r.status, r.header)
		}
		// Unless they are listed, scripts may send any headers.
		f = start(t, func(c *Config) { c.Origins = []string{"https://a.example"} })
		r = f.request("OPTIONS", "/cometd", "", "Origin: https://a.example", "Access-Control-Request-Headers: baggage,x-csrf")
		if got := string(r.header.Peek("Access-Control-Allow-Headers")); !strings.HasSuffix(got, ", baggage, x-csrf") {
			t.Errorf("allow-headers %q", got)
		}
	})
}

func TestCookieForAPageOnAnotherSite(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		for url, want := range map[string]string{
			"https://a.example/cometd": "Path=/; HttpOnly; Secure; SameSite=None; Partitioned",
			"http://a.example/cometd":  "Path=/; HttpOnly",
		} {
			request := httptest.NewRequestWithContext(t.Context(), "POST", url, strings.NewReader(handshakeBody))
			request.Header.Set("Content-Type", "application/json")
			request.Header.Set("Sec-Fetch-Site", "cross-site")
			response := httptest.NewRecorder()
			f.ServeHTTP(response, request)
			if _, got, _ := strings.Cut(response.Header().Get("Set-Cookie"), "; "); got != want {
				t.Errorf("%s: got the attributes %q, want %q", url, got, want)
			}
		}
	})
}

func TestCookieForAPageOnAnotherSiteOverTheCometsOwnTLS(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		conn, in := startTLS(t, nil).raw()
		io.WriteString(conn, post("Sec-Fetch-Site: cross-site\r\n", handshakeBody))
		response, err := http.ReadResponse(in, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		mustHold(t, response.Header.Get("Set-Cookie"), "; Secure; SameSite=None; Partitioned")
	})
}

func TestCookie(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		r := f.request("POST", "/cometd", handshakeBody)
		cookie := string(r.header.PeekCookie("BAYEUX_BROWSER"))
		value, attributes, _ := strings.Cut(strings.TrimPrefix(cookie, "BAYEUX_BROWSER="), "; ")
		if tag, _, ok := sticky.SplitCookie(value); !ok || tag != sticky.NameTag("a") {
			t.Errorf("cookie %q", cookie)
		}
		if !strings.EqualFold(attributes, "path=/; HttpOnly") {
			t.Errorf("attributes %q", attributes)
		}
		for name, r := range map[string]response{
			"any value is adopted":         f.request("POST", "/cometd", handshakeBody, "Cookie: BAYEUX_BROWSER=foreign"),
			"a handshake that fails":       f.request("POST", "/cometd", `[{"channel":"/meta/handshake","id":"!"}]`),
			"anything else but handshakes": f.request("POST", "/cometd", `[{"channel":"/meta/connect","clientId":"x"}]`),
		} {
			if c := r.header.PeekCookie("BAYEUX_BROWSER"); r.status != 200 || len(c) > 0 {
				t.Errorf("%s: %d, cookie %q", name, r.status, c)
			}
		}
		// The session is found by its clientId alone, and with another cookie.
		id := f.handshake()
		r = f.request("POST", "/cometd", `[{"channel":"/meta/connect","clientId":"`+id+`"}]`, "Cookie: BAYEUX_BROWSER=another")
		mustHold(t, r.body, `"successful":true`)

		f = start(t, func(c *Config) {
			c.Cookie = bayeux.Cookie{Name: "HALLEY", Domain: "example", Path: "/x", MaxAge: 60, Secure: true, Partitioned: true, SameSite: "None"}
		})
		cookie = string(f.request("POST", "/cometd", handshakeBody).header.PeekCookie("HALLEY"))
		for _, part := range []string{"max-age=60", "domain=example", "path=/x", "secure", "SameSite=None", "Partitioned"} {
			if !strings.Contains(strings.ToLower(cookie), strings.ToLower("; "+part)) {
				t.Errorf("%q lacks %s", cookie, part)
			}
		}
		if strings.Contains(strings.ToLower(cookie), "httponly") {
			t.Errorf("%q is HttpOnly", cookie)
		}
	})
}

func TestValidateReportsEveryMistake(t *testing.T) {
	cfg := Config{
		Path: "cometd/", Tag: "short", Interval: -1, Origins: []string{"x"}, CORSHeaders: []string{"a b"},
		WebSocketProtocol: "a b", MaxProcessing: 1, Timeout: 1, LazyChannels: []string{"x"}, FullQueue: "burn",
		MaxQueue: -1, MaxSessions: -1, MaxSubscriptions: -1, MaxChannels: -1,
		Cookie: bayeux.Cookie{Name: "a b", Domain: "x;y", SameSite: "Maybe", Partitioned: true},
	}
	err := cfg.Validate()
	if err == nil {
		t.Fatal("accepted")
	}
	for _, setting := range []string{
		"name", "tag", "path", "timeout", "interval", "max-interval", "sweep-period", "max-message-size", "max-queue",
		"peer-queue-factor", "duplicate-meta-connect-http-response-code", "origins", "cors-headers", "write-timeout", "read-timeout", "idle-timeout",
		"shutdown-timeout", "ws-idle-timeout", "browser-cookie-name", "browser-cookie-domain", "browser-cookie-same-site", "browser-cookie-partitioned",
		"allowed-transports", "callback-parameter", "callback-parameter-max-length", "ws-protocol", "max-processing", "lazy-channels",
		"full-queue", "max-sessions", "max-subscriptions", "max-channels",
	} {
		if !strings.Contains("\n"+err.Error(), "\n"+setting+": ") {
			t.Errorf("no complaint about %s:\n%v", setting, err)
		}
	}
	if _, err := New(cfg); err == nil {
		t.Error("New accepts it")
	}
	good := testConfig()
	if err := good.Validate(); err != nil {
		t.Errorf("the default: %v", err)
	}
}

// Faye's clients send what is published at the moment of a handshake along with it.
func TestHandshakeOfFayeIsNotAlone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		const publish = `{"channel":"/b","id":"1","clientId":"lost","data":1}`
		const handshake = `{"channel":"/meta/handshake","id":"2","version":"1.0","supportedConnectionTypes":["in-process","websocket","long-polling"]}`
		for _, batch := range []string{publish + "," + handshake, handshake + "," + publish} {
			r := f.request("POST", "/cometd", "["+batch+"]")
			if r.status != 200 || !strings.Contains(r.body, `"id":"2","channel":"/meta/handshake","successful":true`) ||
				!strings.Contains(r.body, `"id":"1","channel":"/b","successful":false,"error":"402::session_unknown"`) {
				t.Errorf("%s: %d %s", batch, r.status, r.body)
			}
		}
		if r := f.request("POST", "/cometd", "["+handshake+","+handshake+"]"); r.status != 400 {
			t.Errorf("two handshakes: %d %s", r.status, r.body)
		}
	})
}

// The connection is closed after the answer, however the client asks for that.
func TestConnectionEndsWhenAsked(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T) {
		conn, r := start(t, nil).raw()
		io.WriteString(conn, post("Connection: keep-alive, Close\r\n", handshakeBody))
		if got, err := io.ReadAll(r); err != nil || !strings.Contains(string(got), "\r\nConnection: close\r\n") {
			t.Errorf("%v: %q", err, got)
		}
	})
}

// inside would be a request if one in front of it ended too early.
const inside = "GET /inside HTTP/1.1\r\nHost: x\r\n\r\n"

// No part of a request is parsed as a second request, whichever server the handler is mounted in.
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
		{"a body that is too large", "POST /cometd HTTP/1.1\r\nHost: x\r\n" + "Content-Length: 2000000\r\n\r\n" + strings.Repeat(" ", 200<<10) + inside, "413", false, "plain"},
		{"a broken chunk", "POST /cometd HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n4\r\n[{}]xx" + inside, "400", false, ""},
	} {
		for _, server := range []string{"own", "plain", "streaming"} {
			if strings.Contains(c.not, server) {
				continue
			}
			test := func(t *testing.T) {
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
			}
			t.Run(c.name+"/"+server, func(t *testing.T) {
				t.Parallel()
				if server == "own" {
					bothWays(t, test) // Parking reads ahead.
				} else {
					testenv.Run(t, test)
				}
			})
		}
	}
}

// dialMounted connects to a comet's own server, or to another in which its handler is mounted.
func dialMounted(t *testing.T, server string) net.Conn {
	t.Helper()
	f := start(t, nil)
	if server != "own" {
		ln, dial := listen(t)
		theirs := &fasthttp.Server{Handler: f.Handler, MaxRequestBodySize: 1 << 20, Logger: debugLog{f.log}}
		if server == "streaming" {
			theirs.StreamRequestBody, theirs.MaxRequestBodySize = true, 8 // read in advance
		}
		served := make(chan error, 1)
		go func() { served <- theirs.Serve(ln) }()
		t.Cleanup(func() {
			theirs.Shutdown()
			<-served
		})
		f.dial = dial
	}
	conn, _ := f.raw()
	return conn
}

// This runs in real time, because fasthttp compresses in goroutines that the whole process shares.
func TestScript(t *testing.T) {
	t.Parallel()
	want, err := os.ReadFile("js/halley.js")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/cometd", "/"} {
		f := start(t, func(c *Config) { c.Path, c.AllowedTransports = path, []string{"websocket"} })
		dir := strings.TrimSuffix(path, "/")
		r := f.request("GET", dir+"/halley.js?v=2", "", "Origin: https://elsewhere.example")
		if r.status != http.StatusOK || r.body != string(want) {
			t.Fatalf("%s: %d %.100q", path, r.status, r.body)
		}
		mustHold(t, r.header.String(), "Content-Type: text/javascript; charset=utf-8", "Access-Control-Allow-Origin: *",
			"Cache-Control: private, max-age=")
		tag := string(r.header.Peek("ETag"))

		if r := f.request("HEAD", dir+"/halley.js", ""); r.status != http.StatusOK || r.header.ContentLength() != len(want) {
			t.Errorf("HEAD: %s", r.header)
		}
		zipped := f.request("GET", dir+"/halley.js", "", "Accept-Encoding: gzip, br")
		if got, err := fasthttp.AppendGunzipBytes(nil, []byte(zipped.body)); err != nil || string(got) != string(want) {
			t.Errorf("with gzip: got %d bytes, %v; want %d\n%s", len(got), err, len(want), zipped.header)
		}
		for have, status := range map[string]int{tag: 304, `"old", W/` + tag: 304, `"old"`: 200} {
			r := f.request("GET", dir+"/halley.js", "", "If-None-Match: "+have)
			if r.status != status || string(r.header.Peek("ETag")) != tag {
				t.Errorf("If-None-Match: %s: %s", have, r.header)
			}
		}
		for _, other := range [][2]string{{"POST", "/halley.js"}, {"GET", "/x/halley.js"}, {"GET", "/halley.json"}} {
			if r := f.request(other[0], dir+other[1], ""); r.status != http.StatusBadRequest {
				t.Errorf("%s: %d", other, r.status)
			}
		}
	}
}

func TestOverNetHTTPScript(t *testing.T) { TestScript(t) }

func TestJSONPObeysOrigins(t *testing.T) {
	t.Parallel()
	const listed = "https://app.example"
	path := "/cometd/handshake?jsonp=cb&message=" + url.QueryEscape(`[{"channel":"/meta/handshake"}]`)
	for _, c := range []struct {
		origins, referer, site string
		want                   int
	}{
		{listed, "https://app.example/chat", "cross-site", 200},
		{listed, "http://comet.example/chat", "", 200},
		{listed, "", "same-origin", 200},
		{listed, "https://other.example/chat", "", 403},
		{listed, "", "cross-site", 403},
		{listed, "", "", 403},
		{"", "http://comet.example/chat", "", 200},
		{"", "http://blog.comet.example/", "same-site", 403},
		{"", "", "", 403},
		{"*", "", "", 200},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				f := start(t, func(cfg *Config) { cfg.Origins = strings.Fields(c.origins) })
				r := f.request("GET", path, "", "Referer: "+c.referer, "Sec-Fetch-Site: "+c.site)
				if r.status != c.want {
					t.Errorf("status %d, want %d", r.status, c.want)
				}
				mustBe(t, string(r.header.Peek("Cache-Control")), "no-store")
				isRefused := c.want == 403
				if sessions, refused := f.Sessions(), f.refusals(refusedOrigin); (sessions == 0) != isRefused || (refused == 1) != isRefused {
					t.Errorf("%d sessions and %v refusals, with the status %d", sessions, refused, r.status)
				}
			})
		})
	}
}

// Nothing that a comet keeps is borrowed from a request: what one connection sent
// stays as it was when fasthttp's buffers are used again.
func TestNothingIsBorrowed(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.PublishExt = []string{"eeee"} })
		id, publisher := f.handshake(), f.handshake()
		f.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":["/aaaa","/bbbb/*"]}]`)
		for _, channel := range []string{"/aaaa", "/bbbb/cccc"} {
			f.post(publisher, `[{"channel":"`+channel+`","clientId":"%","data":"dddd","ext":{"eeee":1}}]`)
		}
		for _, c := range "wxyz" {
			f.post(publisher, `[{"channel":"/`+strings.Repeat(string(c), 200)+`","clientId":"%","data":"`+strings.Repeat(string(c), 500)+`"}]`)
		}
		if got := strings.Join(f.Interests(), " "); got != "/aaaa /bbbb/*" {
			t.Errorf("interests %s", got)
		}
		mustBe(t, f.post(id, `[{"channel":"/meta/connect","clientId":"%"}]`),
			`[{"channel":"/aaaa","data":"dddd","ext":{"eeee":1}},{"channel":"/bbbb/cccc","data":"dddd","ext":{"eeee":1}},{"channel":"/meta/connect","successful":true,`+advised+`}]`)
	})
}

// A panic is answered with 500 and counted, and affects no other client.
func TestPanicsAreContained(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cloud := &fakeCloud{} // without its comet: it panics when it is asked
		f := startPrepared(t, nil, func(s *Server) { s.SetCloud(cloud) })
		if r := f.request("POST", "/cometd", peerHandshake); r.status != 500 {
			t.Errorf("status %d", r.status)
		}
		ws := f.ws()
		ws.say(peerHandshake)
		if code := ws.closed(); code != 1011 {
			t.Errorf("closed with %d", code)
		}
		if n := f.refusals(refusedPanic); n != 2 {
			t.Errorf("%v counted", n)
		}
		f.connected()
	})
}

// sendOneWay sends a body as JSON, as a form or by JSONP.
func sendOneWay(client *fasthttp.Client, way byte, body string) (int, string, error) {
	req, resp := fasthttp.AcquireRequest(), fasthttp.AcquireResponse()
	defer fasthttp.ReleaseRequest(req)
	defer fasthttp.ReleaseResponse(resp)
	req.SetRequestURI("http://x/cometd")
	switch way % 3 {
	case 0, 1:
		req.Header.SetMethod("POST")
		req.Header.SetContentType([]string{"application/json", "application/x-www-form-urlencoded"}[way%3])
		req.SetBodyString(body)
	default:
		req.Header.SetReferer("http://x/")
		req.URI().QueryArgs().Set("jsonp", "cb")
		req.URI().QueryArgs().Set("message", body)
	}
	err := client.Do(req, resp)
	return resp.StatusCode(), string(resp.Body()), err
}

// FuzzServe sends any body over any of the ways in. Whatever it is, the comet
// answers 200 with an array of one reply per message, each with successful and a
// listed error, or refuses with a 4xx; it never answers 500 and never hangs.
func FuzzServe(f *testing.F) {
	for _, seed := range []string{
		`[{"channel":"/meta/handshake","id":"1"}]`,
		`{"channel":"/meta/handshake","ext":{"org.cometd.oort":{"oortURL":"http://x"}},"version":"1.0"}`,
		`[{"channel":"/meta/connect","clientId":"%","id":"2","advice":{"timeout":0}}]`,
		`[{"channel":"/meta/connect","clientId":"%","advice":{"timeout":1e99,"interval":-1}},{"channel":"/meta/connect","clientId":"%"}]`,
		`[{"channel":"/meta/subscribe","clientId":"%","subscription":["/a","/b/**",null]}]`,
		`[{"channel":"/meta/subscribe","clientId":"%","subscription":"/**"},{"channel":"/a/b","clientId":"%","data":{"x":[1,2]}}]`,
		`[{"channel":"/meta/unsubscribe","clientId":"%","subscription":{}}]`,
		`[{"channel":"/meta/disconnect","clientId":"%"},{"channel":"/x","clientId":"%","data":1}]`,
		`[{"channel":"/service/oort","clientId":"%","data":1}]`,
		`[{"channel":"/a//b","clientId":"%","data":1,"id":""},{"id":null},{}]`,
		"[]", "null", "[[]]", "", "{", "[1]", "\xff", `[{"channel":"\ud800"}]`, "message=%5B%5D", "message=", strings.Repeat("[", 100),
	} {
		for way := range byte(3) {
			f.Add(way, seed)
		}
	}

	f.Fuzz(func(t *testing.T, way byte, body string) {
		testenv.Run(t, func(t *testing.T) {
			client := start(t, nil).client
			_, shaken, err := sendOneWay(client, 0, handshakeBody)
			if err != nil {
				t.Fatal(err)
			}
			id := clientID(t, shaken)
			body = strings.ReplaceAll(body, "%", id)
			status, answer, err := sendOneWay(client, way, body)
			if err != nil {
				t.Fatalf("no answer: %v", err)
			}
			if status != 200 {
				if status < 400 || status > 499 {
					t.Errorf("status %d: %s", status, answer)
				}
				return
			}
			if way%3 == 2 {
				answer = strings.TrimSuffix(strings.TrimPrefix(answer, "/**/cb("), ");")
			}
			var replies []struct {
				Channel    *string
				Successful *bool
				Error      string
				Data       json.RawMessage
			}
			if err := json.Unmarshal([]byte(answer), &replies); err != nil {
				t.Fatalf("%q: %v", answer, err)
			}
			n := 0
			for _, r := range replies {
				if r.Successful == nil { // a message
					if r.Data == nil || r.Channel == nil {
						t.Errorf("neither reply nor message in %s", answer)
					}
					continue
				}
				n++
				if *r.Successful != (r.Error == "") || r.Data != nil {
					t.Errorf("odd reply in %s", answer)
				}
			}
			if msgs, err := bayeux.Parse([]byte(body)); err == nil && n != len(msgs) {
				t.Errorf("%d replies to %d messages: %s", n, len(msgs), answer)
			}
		})
	})
}
