package balancer

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
)

// A request goes to its comet by an event loop or by the handler, as it happens. Neither the comet nor
// the client may be able to tell which of the two it was.
func TestBothWaysAreOne(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	requests := map[string]string{
		"publish":   rawRequest(publish("1", "x")),
		"handshake": rawRequest(`[{"channel":"/meta/handshake","version":"1.0","id":"1","supportedConnectionTypes":["long-polling"]}]`),
		"poll":      rawRequest(connect("1", "x")),
		"cookie":    rawRequest(publish("1", "x"), "Cookie: a=1; BAYEUX_BROWSER=abcdefgh12345678901234567; b=2\r\n"),
		"names as written": rawRequest(publish("1", "x"), "x-odd-NAME:  spaces \r\nAccept: */*\r\nACCEPT-language: de\r\n", "User-Agent: t\r\n",
			"Content-Type: application/json\r\n"),
		"hop by hop": rawRequest(publish("1", "x"), "Connection: keep-alive, X-Mine\r\nX-Mine: 1\r\nTE: trailers\r\nKeep-Alive: timeout=5\r\n",
			"Proxy-Authorization: Basic eA==\r\nProxy-Connection: keep-alive\r\nProxy: http://x\r\n"),
		"who the client is": rawRequest(publish("1", "x"), "X-Forwarded-For: 192.0.2.1\r\nForwarded: for=192.0.2.1\r\nX-Forwarded-Proto: https\r\nX-Real-Ip: 1\r\nX_Forwarded_For: 2\r\n"),
		"origin":            rawRequest(publish("1", "x"), "Origin: http://h:8080\r\nReferer: http://h:8080/\r\n"),
		"closes":            rawRequest(publish("1", "x"), "Connection: close\r\n"),
	}
	const body = `[{"id":"1","channel":"/a","successful":true}]`
	answer := func(head ...string) string {
		return fmt.Sprintf("HTTP/1.1 %s\r\nContent-Length: %d\r\n\r\n%s", strings.Join(head, "\r\n"), len(body), body)
	}
	answers := map[string]string{
		"plain":            answer("200 OK", "Content-Type: application/json;charset=UTF-8"),
		"names as written": answer("200 Fine", "content-type: application/json", "x-ODD:  value ", "Date: Mon, 01 Jan 2024 00:00:00 GMT", "Server: s"),
		"cookies":          answer("200 OK", "Set-Cookie: a=1; Path=/", "Set-Cookie: b=2", "set-cookie: a=3"),
		"keep-alive":       answer("200 OK", "Connection: keep-alive", "Keep-Alive: timeout=5"),
		"closes":           answer("200 OK", "Connection: close"),
		"names a header":   answer("200 OK", "Connection: X-Mine", "X-Mine: 1", "X-Other: 2"),
		"refused":          answer("400 Bad Request"),
		"no such":          answer("404 Not Found", "Content-Type: text/html"),
		"overloaded":       answer("503 Service Unavailable", "Retry-After: 1"),
		"empty":            "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
		"no content":       "HTTP/1.1 204 No Content\r\n\r\n",
		"interim":          "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" + answer("200 OK"),
		"in chunks":        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n[]\r\n0\r\n\r\n",
		"until the end":    "HTTP/1.0 200 OK\r\n\r\n[]",

		// Readers could disagree about these.
		"no reason":           answer("200 "),
		"closes, in capitals": answer("200 OK", "Connection: CLOSE"),
		"old, and kept":       strings.Replace(answer("200 OK", "Connection: keep-alive"), "1.1", "1.0", 1),
		"bare LF":             strings.ReplaceAll(answer("200 OK", "X-Other: 1"), "\r\n", "\n"),
		"odd spaces":          strings.Replace(answer("200  OK", "X-Odd :1"), "Length: ", "Length:  ", 1),
		"folded":              answer("200 OK", "X-Odd: 1,\r\n 2"),
		"two types":           answer("200 OK", "Content-Type: text/html", "Content-Type: application/json"),
		"two codings":         answer("200 OK", "Content-Encoding: a", "Content-Encoding: b"),
		"two lengths":         answer("200 OK", "Content-Length: 2"),
		"a length and chunks": "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n[]\r\n0\r\n\r\n",
		"an unknown coding":   answer("200 OK", "Transfer-Encoding: identity"),
		"a control character": answer("200 OK", "X-Odd: \x01"),
	}
	for _, name := range []string{"TE", "Upgrade", "Trailer", "Keep-Alive", "Proxy-Connection", "Proxy-Authenticate", "Proxy-Authentication-Info"} {
		answers[name] = answer("200 OK", name+": x", "X-Other: 1")
	}
	laned := 0
	for name, request := range requests {
		t.Run("request/"+name, func(t *testing.T) { laned += sameBothWays(t, request, answers["plain"]) })
	}
	for name, answer := range answers {
		t.Run("answer/"+name, func(t *testing.T) { laned += sameBothWays(t, requests["publish"], answer) })
	}
	if most := len(requests) + len(answers); laned < most/2 || laned > most {
		t.Errorf("%d of %d comparisons had a request that went by an event loop", laned, most)
	}
}

// sameBothWays sends a request by both ways to comets that answer it alike, and compares what each side saw.
// It tells how many of the two went by an event loop.
func sameBothWays(t *testing.T, request, answer string) (laned int) {
	t.Helper()
	var asked, answered [2]string
	for i, fast := range []bool{true, false} {
		got := make(chan string, 10)
		cfg := quick()
		cfg.Comets = []string{cometThatSays(t, answer, got) + " name=a"}
		b, err := New(cfg, nil)
		if err != nil {
			t.Fatal(err)
		}
		if !fast {
			b.fast = nil
		}
		r := start(t, b)
		r.until("ready", b.Ready)
		if fast {
			r.loopsRun()
		}
		conn := r.connection()
		conn.SetDeadline(time.Now().Add(20 * time.Second))
		io.WriteString(conn, request)
		var raw bytes.Buffer
		res, err := http.ReadResponse(bufio.NewReader(io.TeeReader(conn, &raw)), nil)
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, res.Body)
		asked[i], answered[i] = <-got, raw.String()
		laned += r.fastAnswers()
	}
	if masked := ourCookie.ReplaceAllString(asked[0], ""); masked != ourCookie.ReplaceAllString(asked[1], "") {
		t.Errorf("the comet was asked\n%s\nor\n%s", asked[0], asked[1])
	}
	if !strings.Contains(answer, "Date: ") { // the balancer's own may differ by a second
		for i := range answered {
			answered[i] = dateHeader.ReplaceAllString(answered[i], "Date: now")
		}
	}
	if alike(answered[0]) != alike(answered[1]) {
		t.Errorf("the client was answered\n%s\nor\n%s", answered[0], answered[1])
	}
	return laned
}

// ourCookie is the cookie that the balancer makes up.
var ourCookie = regexp.MustCompile(`BAYEUX_BROWSER=\w{26}`)

var dateHeader = regexp.MustCompile(`Date: .* GMT`)

// alike is what both ways have to have in common. What does not count: the HTTP server writes some headers
// first, in its own spelling, and without spaces behind their values, and a reason where there is none.
func alike(message string) string {
	head, body, _ := strings.Cut(ourCookie.ReplaceAllString(message, "BAYEUX_BROWSER=new"), "\r\n\r\n")
	lines := strings.Split(head, "\r\n")
	lines[0] = strings.TrimSuffix(lines[0], "OK")
	for i, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ":")
		if strings.HasPrefix(name, "x-") {
			lines[i+1] = name + ":" + strings.TrimSpace(value)
		} else {
			lines[i+1] = http.CanonicalHeaderKey(name) + ":" + strings.TrimSpace(value)
		}
	}
	slices.SortStableFunc(lines[1:], func(a, b string) int {
		a, _, _ = strings.Cut(a, ":")
		b, _, _ = strings.Cut(b, ":")
		return strings.Compare(a, b)
	})
	return strings.Join(lines, "\r\n") + "\r\n\r\n" + body
}

// cometThatSays answers every request but checks with the same bytes, and tells what it was asked. It ends a
// connection on which the answer has no other end.
func cometThatSays(t *testing.T, answer string, asked chan<- string) (url string) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	serve := func(conn net.Conn) {
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(60 * time.Second))
		var raw bytes.Buffer
		for br := bufio.NewReader(io.TeeReader(conn, &raw)); ; raw.Reset() {
			req, err := http.ReadRequest(br)
			if err != nil {
				return
			}
			body, err := io.ReadAll(req.Body)
			if err != nil {
				return
			}
			if string(body) == healthcheck.AskOthers {
				fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(sessionUnknown), sessionUnknown)
				continue
			}
			asked <- raw.String()
			if io.WriteString(conn, answer); strings.HasPrefix(answer, "HTTP/1.0") {
				return
			}
		}
	}
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go serve(conn)
		}
	}()
	return "http://" + ln.Addr().String()
}

const sessionUnknown = `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`
