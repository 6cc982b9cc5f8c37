package balancer

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	comets "github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/framing"
	"github.com/valyala/fasthttp"
)

// hostile is an ambiguous or smuggling request, with the expected result. {P} stands for the path.
type hostile struct {
	name, sent string
	// refused is the status with which it is refused: the comet gets no byte of it, nor of
	// anything behind it.
	refused string
	// passed is what the comet gets of it, less what the balancer always adds. {B} is the body [{}] with
	// its framing: a body in chunks comes in chunks on other paths, and by its length on the Bayeux path.
	passed string
	// ends tells that the connection ends after it.
	ends bool
	// late tells that on other paths, where a body is passed on as it comes, the comet gets half a
	// request before the balancer sees what is wrong with it. It never gets a whole one.
	late bool
}

// behind follows each of them on the same connection: it shows where the balancer took the end of
// the request to be.
const (
	behind       = "GET /behind HTTP/1.1\r\nHost: behind\r\nConnection: close\r\n\r\n"
	behindPassed = "GET /behind HTTP/1.1\r\nHost: behind\r\n\r\n"
)

// smuggledRequest is hidden in bodies, and is served only if their framing is misread.
const smuggledRequest = "GET /inside HTTP/1.1\r\nHost: h\r\n\r\n"

// TestHostileRequests sends each of them raw: to the Bayeux path and to another, in one piece, byte by
// byte, and behind a request that was well. The comet gets nothing, or one request in one form; what follows
// on the connection stays a request of its own, or is not read.
//
// Serial: a connection is kept only if its upload has ended 10 ms after the answer began.
func TestHostileRequests(t *testing.T) {
	for way := range ways {
		for _, path := range []string{"/cometd", "/page"} {
			t.Run(way+path, func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) {
					b, comet := startWithTap(t, func(c *Config) { c.Keys.Cookie = false }) // an upgrade would get one
					for _, tc := range hostiles {
						tc.try(t, b, comet, way, path)
					}
				})
			})
		}
	}
}

// at is text as it goes to a path.
func (tc *hostile) at(comet *tap, path, text string) string {
	body := "Transfer-Encoding: chunked\r\n\r\n4\r\n[{}]\r\n0\r\n\r\n"
	if path == "/cometd" {
		body = "Content-Length: 4\r\n\r\n[{}]"
	}
	return strings.NewReplacer("{P}", path, "{B}", body, "{A}", comet.addr).Replace(text)
}

func (tc *hostile) try(t *testing.T, b *testBalancer, comet *tap, way, path string) {
	sent := tc.at(comet, path, tc.sent)
	answers, err := b.send(way, sent+behind)
	if err != nil {
		t.Fatalf("%q: %v", sent, err)
	}
	answers = strings.TrimPrefix(answers, "HTTP/1.1 100 Continue\r\n\r\n") // sent with the head, before all of it is looked at
	// Once this is answered, all earlier requests have reached the comet.
	b.raw("GET /after HTTP/1.1\r\nHost: after\r\nConnection: close\r\n\r\n")
	late := tc.late && path != "/cometd"
	if late {
		b.until("the comet sees the end of half a request", func() bool { return comet.sawBroken() })
	}
	var got []string
	for _, r := range comet.take() {
		r = asSent(r)
		if !strings.Contains(r, "\r\nHost: first\r\n") && !strings.Contains(r, "\r\nHost: after\r\n") {
			got = append(got, r)
		}
	}
	var want []string
	if tc.refused == "" {
		want = append(want, tc.at(comet, path, tc.passed))
		if !tc.ends {
			want = append(want, behindPassed)
		}
	} else if !strings.HasPrefix(answers, "HTTP/1.1 "+tc.refused+" ") || strings.Count(answers, "HTTP/1.1 ") != 1 {
		t.Errorf("%q: answered %q, not %s alone", sent, answers, tc.refused)
	}
	if late && len(got) == 1 && strings.HasPrefix(got[0], brokenMark) {
		return
	}
	if strings.Join(got, "\x00") != strings.Join(want, "\x00") {
		t.Errorf("%q: the comet got\n%q, not\n%q\n(answered %q)", sent, got, want, answers)
	}
	if n := strings.Count(answers, "\r\n\r\nok"); tc.refused == "" && n != len(want) && !strings.HasPrefix(sent, "HEAD") {
		t.Errorf("%q: %d answers of the comet, not %d: %q", sent, n, len(want), answers)
	}
}

// countingComet is a comet as cmd/comet runs it, that counts what it reads as requests.
type countingComet struct {
	addr string
	read atomic.Int64
}

func newCountingComet(t *testing.T) *countingComet {
	t.Helper()
	cfg := comets.DefaultConfig()
	cfg.Name = "real"
	s, err := comets.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ln := testenv.Listen(t)
	c := &countingComet{addr: ln.Addr().String()}
	server := s.FasthttpServer()
	handler, refuse := server.Handler, server.ErrorHandler
	server.Handler = func(ctx *fasthttp.RequestCtx) {
		c.read.Add(1)
		handler(ctx)
	}
	server.ErrorHandler = func(ctx *fasthttp.RequestCtx, err error) {
		c.read.Add(1)
		refuse(ctx, err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(testenv.Context(t)))
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	running.Go(func() { server.Serve(s.Parking(server, ln)) })
	t.Cleanup(func() {
		cancel()
		server.Shutdown()
		running.Wait()
	})
	return c
}

// TestHostileRequestsAtAComet sends each of them to a real comet: what the balancer takes for one request
// is one there, and the next client, for whom the same connection is used, is given its own answer.
//
// Serial: as TestHostileRequests.
func TestHostileRequestsAtAComet(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		c := newCountingComet(t)
		cfg := quickConfig()
		cfg.CheckInterval = time.Hour
		cfg.Comets = []string{"http://" + c.addr}
		b := runBalancer(t, cfg, nil)
		// The comet may read half a request at any time after it was sent. So those come last, when nothing is counted any more.
		var whole, halves []hostile
		for _, tc := range hostiles {
			if tc.late {
				halves = append(halves, tc)
			} else {
				whole = append(whole, tc)
			}
		}
		n := 0
		for _, path := range []string{"/cometd", "/page"} {
			for _, tc := range slices.Concat(whole, halves) {
				what := path + ", " + tc.name
				want := int64(1)
				switch {
				case tc.refused != "":
					want = 0
				case !tc.ends:
					want = 2 // with that behind it
				}
				before := c.read.Load()
				answers, err := b.send("at once", strings.ReplaceAll(tc.sent, "{P}", path)+behind)
				if err != nil {
					t.Fatalf("%s: %v", what, err)
				}
				// A page's body is streamed. If the answer overtakes it, the balancer says that it closes the connection,
				// and does not read the request behind.
				head, _, _ := strings.Cut(strings.TrimPrefix(answers, "HTTP/1.1 100 Continue\r\n\r\n"), "\r\n\r\n")
				if path == "/page" && strings.Contains(head, "Connection: close") {
					want = min(want, 1)
				}
				if tc.refused == "" && strings.Contains(answers, "HTTP/1.1 431 ") {
					t.Errorf("%s: the comet finds the head too long", what)
				}
				n++
				other := fmt.Sprintf(`[{"id":"other%d","channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`, n)
				answer := b.raw(fmt.Sprintf("POST /cometd HTTP/1.1\r\nHost: other\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(other), other))
				if !strings.Contains(answer, fmt.Sprintf(`"id":"other%d"`, n)) {
					t.Errorf("%s: the next client is answered %q", what, answer)
				}
				if got := c.read.Load() - before - 1; got != want && !(tc.late && path == "/page") { // half a request counts, if it comes
					t.Errorf("%s: the comet read %d requests, not %d", what, got, want)
				}
			}
		}
	})
}

// A default fasthttp server parses the bytes after a form as another request. No other client may get that answer.
func TestFormBeforeAnotherServer(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		ln := testenv.Listen(t)
		over := make(chan struct{})
		server := &fasthttp.Server{ReadBufferSize: 16 << 10, ReduceMemoryUsage: true, Handler: func(ctx *fasthttp.RequestCtx) {
			ctx.SetBody(ctx.Path())
			if string(ctx.Path()) == "/inside" {
				<-over
			}
		}}
		served := make(chan error, 1)
		go func() { served <- server.Serve(ln) }()
		t.Cleanup(func() {
			close(over)
			server.Shutdown()
			<-served
		})
		cfg := quickConfig()
		cfg.Check, cfg.CheckInterval = healthcheck.HTTP, time.Hour
		cfg.Comets = []string{"http://" + ln.Addr().String()}
		b := runBalancer(t, cfg, nil)
		for _, path := range []string{"/cometd", "/page"} {
			sent := strings.ReplaceAll(rawPost("Connection: close\r\n"+formHeaders, form), "{P}", path)
			if answer, err := b.send("at once", sent); err != nil || !strings.HasSuffix(answer, "\r\n\r\n"+path) {
				t.Fatalf("the form is answered %q (%v)", answer, err)
			}
			if answer := b.raw("GET " + path + "/next HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"); !strings.HasSuffix(answer, "\r\n\r\n"+path+"/next") {
				t.Errorf("the next client is answered %q", answer)
			}
		}
	})
}

func TestFormsReuseTheirConnection(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			io.WriteString(w, r.RemoteAddr)
		}))
		const whole = "--b\r\nContent-Disposition: form-data; name=a\r\n\r\n1\r\n--b--\r\n"
		for body, isReused := range map[string]bool{whole: true, whole + "GET": false, "--b\r\n": false} {
			conn := b.connection()
			br := bufio.NewReader(conn)
			send := func() string {
				fmt.Fprintf(conn, "POST /form HTTP/1.1\r\nHost: h\r\nContent-Type: multipart/form-data; boundary=b\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
				_, from := httpAnswer(t, br)
				return from
			}
			if first, second := send(), send(); (first == second) != isReused {
				t.Errorf("%q came from %s and then from %s, want the same connection: %v", body, first, second, isReused)
			}
		}
	})
}

// The forms of requests are those of RFC 9112 and of the catalogues of request smuggling: two
// framings at once, framings that are spelt oddly, odd ends of lines, bodies that hold requests, and
// what only forward proxies and HTTP/2 know.

const (
	hostLine = "Host: h\r\n"
	chunks4  = "4\r\n[{}]\r\n0\r\n\r\n"
	lined    = "Content-Length: 4\r\n\r\n[{}]"
	posted   = "POST {P} HTTP/1.1\r\n" + hostLine
	gotten   = "GET {P} HTTP/1.1\r\n" + hostLine
)

// rawPost is a POST with such header lines and body.
func rawPost(lines, body string) string { return posted + lines + "\r\n" + body }

var lengthOfInside = fmt.Sprintf("Content-Length: %d\r\n", len(smuggledRequest))

// form is a multipart form that hides a request after its last boundary, beyond what form parsers read ahead.
var (
	form        = "--B\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n1\r\n--B--\r\n" + strings.Repeat("\r\n", 4500) + smuggledRequest
	formHeaders = fmt.Sprintf("Content-Type: multipart/form-data; boundary=B\r\nContent-Length: %d\r\n", len(form))
)

// rawGet is a GET with such header lines.
func rawGet(lines string) string { return gotten + lines + "\r\n" }

var hostiles = join(lengthCases, codingCases, chunkCases, linesAndNames, targetCases, versionsAndMethods, hopsAndUpgrades, sizeCases)

func join(all ...[]hostile) []hostile {
	var joined []hostile
	for _, some := range all {
		joined = append(joined, some...)
	}
	return joined
}

// lengthCases are about Content-Length.
var lengthCases = []hostile{
	{name: "a length", sent: rawPost("Content-Length: 4\r\n", "[{}]"), passed: posted + lined},
	{name: "a length and chunks", sent: rawPost("Content-Length: 6\r\nTransfer-Encoding: chunked\r\n", "0\r\n\r\n"+smuggledRequest), refused: "400"},
	{name: "chunks and a length", sent: rawPost("Transfer-Encoding: chunked\r\nContent-Length: 4\r\n", chunks4), refused: "400"},
	{name: "no length and chunks", sent: rawPost("Content-Length: 0\r\nTransfer-Encoding: chunked\r\n", "0\r\n\r\n"), refused: "400"},
	{name: "two lengths", sent: rawPost("Content-Length: 4\r\nContent-Length: 40\r\n", "[{}]"), refused: "400"},
	{name: "two lengths that agree", sent: rawPost("Content-Length: 4\r\nContent-Length: 4\r\n", "[{}]"), refused: "400"},
	{name: "two lengths in one", sent: rawPost("Content-Length: 4, 4\r\n", "[{}]"), refused: "400"},
	{name: "two lengths, one with an underscore", sent: rawPost("Content-Length: 4\r\nContent_Length: 40\r\n", "[{}]"), passed: posted + lined},
	{name: "a length with a plus", sent: rawPost("Content-Length: +4\r\n", "[{}]"), refused: "400"},
	{name: "a length with a minus", sent: rawPost("Content-Length: -4\r\n", "[{}]"), refused: "400"},
	{name: "a length of minus nothing", sent: rawPost("Content-Length: -0\r\n", ""), refused: "400"},
	{name: "a length in hexadecimal", sent: rawPost("Content-Length: 0x4\r\n", "[{}]"), refused: "400"},
	{name: "a length with an exponent", sent: rawPost("Content-Length: 4e0\r\n", "[{}]"), refused: "400"},
	{name: "a length with a point", sent: rawPost("Content-Length: 4.0\r\n", "[{}]"), refused: "400"},
	{name: "a length with spaces around", sent: rawPost("Content-Length:  \t4 \r\n", "[{}]"), passed: posted + lined},
	{name: "a length with a space within", sent: rawPost("Content-Length: 4 4\r\n", "[{}]"), refused: "400"},
	{name: "a length with a vertical tab", sent: rawPost("Content-Length: \v4\r\n", "[{}]"), refused: "400"},
	{name: "a length with a form feed", sent: rawPost("Content-Length: 4\f\r\n", "[{}]"), refused: "400"},
	{name: "a length with leading zeros", sent: rawPost("Content-Length: 0004\r\n", "[{}]"), passed: posted + lined},
	{name: "a length in quotes", sent: rawPost("Content-Length: \"4\"\r\n", "[{}]"), refused: "400"},
	{name: "an empty length", sent: rawPost("Content-Length: \r\n", ""), refused: "400"},
	{name: "a length above 63 bits", sent: rawPost("Content-Length: 9223372036854775812\r\n", "[{}]"), refused: "400"},
	{name: "a length above 64 bits", sent: rawPost("Content-Length: 18446744073709551620\r\n", "[{}]"), refused: "400"},
	{name: "a length above 32 bits, cut to 4", sent: "POST /cometd HTTP/1.1\r\n" + hostLine + "Content-Length: 4294967300\r\n\r\n" + strings.Repeat("[{}]", 5000), refused: "413"},
	{name: "a length, and a space before the colon", sent: rawPost("Content-Length : 4\r\n", "[{}]"), refused: "400"},
	{name: "a request within a body", sent: rawPost(lengthOfInside, smuggledRequest), passed: posted + lengthOfInside + "\r\n" + smuggledRequest},
	{name: "a request behind a form", sent: rawPost(formHeaders, form), passed: posted + formHeaders + "\r\n" + form},
	{name: "a GET with a request behind a form", sent: rawGet(formHeaders) + form, passed: gotten + formHeaders + "\r\n" + form},
	{name: "a GET with a body", sent: rawGet(lengthOfInside) + smuggledRequest, passed: gotten + lengthOfInside + "\r\n" + smuggledRequest},
	{name: "a GET with chunks", sent: rawGet("Transfer-Encoding: chunked\r\n") + chunks4, passed: gotten + "{B}"},
	{name: "a DELETE with a body", sent: "DELETE {P} HTTP/1.1\r\n" + hostLine + lined, passed: "DELETE {P} HTTP/1.1\r\n" + hostLine + lined},
	{name: "a HEAD with a body", sent: "HEAD {P} HTTP/1.1\r\n" + hostLine + lined, passed: "HEAD {P} HTTP/1.1\r\n" + hostLine + lined},
	{name: "a POST with nothing", sent: rawPost("", ""), passed: posted + "\r\n"},
}

// codingCases are about Transfer-Encoding.
var codingCases = []hostile{
	{name: "chunks", sent: rawPost("Transfer-Encoding: chunked\r\n", chunks4), passed: posted + "{B}"},
	{name: "chunks in capitals", sent: rawPost("TRANSFER-ENCODING: CHUNKED\r\n", chunks4), passed: posted + "{B}"},
	{name: "chunks behind spaces and tabs", sent: rawPost("Transfer-Encoding: \t chunked \t\r\n", chunks4), passed: posted + "{B}"},
	{name: "chunks behind nothing", sent: rawPost("Transfer-Encoding:chunked\r\n", chunks4), passed: posted + "{B}"},
	{name: "chunks behind a vertical tab", sent: rawPost("Transfer-Encoding: \vchunked\r\n", chunks4), refused: "400"},
	{name: "chunks behind a form feed", sent: rawPost("Transfer-Encoding:\fchunked\r\n", chunks4), refused: "400"},
	{name: "chunks before a NUL", sent: rawPost("Transfer-Encoding: chunked\x00\r\n", chunks4), refused: "400"},
	{name: "chunks before a bare CR", sent: rawPost("Transfer-Encoding: chunked\r\r\n", chunks4), refused: "400"},
	{name: "chunks on a line of their own", sent: rawPost("Transfer-Encoding:\r\n chunked\r\n", chunks4), refused: "400"},
	{name: "chunks in quotes", sent: rawPost("Transfer-Encoding: \"chunked\"\r\n", chunks4), refused: "400"},
	{name: "chunks with a parameter", sent: rawPost("Transfer-Encoding: chunked;q=1\r\n", chunks4), refused: "400"},
	{name: "chunks, nearly", sent: rawPost("Transfer-Encoding: xchunked\r\nContent-Length: 4\r\n", "[{}]"), refused: "400"},
	{name: "chunks twice", sent: rawPost("Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n", chunks4), refused: "400"},
	{name: "chunks twice in one", sent: rawPost("Transfer-Encoding: chunked, chunked\r\n", chunks4), refused: "400"},
	{name: "chunks, identity", sent: rawPost("Transfer-Encoding: chunked, identity\r\n", chunks4), refused: "400"},
	{name: "identity, chunks", sent: rawPost("Transfer-Encoding: identity, chunked\r\n", chunks4), refused: "400"},
	{name: "chunks and identity", sent: rawPost("Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n", chunks4), refused: "400"},
	{name: "identity and chunks", sent: rawPost("Transfer-Encoding: identity\r\nTransfer-Encoding: chunked\r\n", chunks4), refused: "400"},
	{name: "identity and a length", sent: rawPost("Transfer-Encoding: identity\r\nContent-Length: 4\r\n", "[{}]"), refused: "400"},
	{name: "identity", sent: rawPost("Transfer-Encoding: identity\r\n", ""), refused: "400"},
	{name: "an empty coding and a length", sent: rawPost("Transfer-Encoding:\r\nContent-Length: 4\r\n", "[{}]"), refused: "400"},
	{name: "compressed chunks", sent: rawPost("Transfer-Encoding: gzip, chunked\r\n", chunks4), refused: "400"},
	{name: "compressed", sent: rawPost("Transfer-Encoding: gzip\r\nContent-Length: 4\r\n", "[{}]"), refused: "400"},
	{name: "a coding, and a space before the colon", sent: rawPost("Transfer-Encoding : chunked\r\n", chunks4), refused: "400"},
	{name: "a coding, and a tab before the colon", sent: rawPost("Transfer-Encoding\t: chunked\r\n", chunks4), refused: "400"},
	{name: "a coding, and a NUL before the colon", sent: rawPost("Transfer-Encoding\x00: chunked\r\n", chunks4), refused: "400"},
	{name: "a coding behind a space", sent: rawPost("X: 1\r\n Transfer-Encoding: chunked\r\nContent-Length: 4\r\n", "[{}]"), refused: "400"},
	{name: "a coding with an underscore, and a length", sent: rawPost("Transfer_Encoding: chunked\r\nContent-Length: 4\r\n", "[{}]"), passed: posted + lined},
	{name: "a coding behind a bare LF", sent: rawPost("X: 1\nTransfer-Encoding: chunked\r\nContent-Length: 4\r\n", "[{}]"), refused: "400"},
	{name: "a coding behind a bare CR", sent: rawPost("X: 1\rTransfer-Encoding: chunked\r\nContent-Length: 4\r\n", "[{}]"), refused: "400"},
	{name: "a coding in HTTP/1.0", sent: "POST {P} HTTP/1.0\r\n" + hostLine + "Transfer-Encoding: chunked\r\n\r\n" + chunks4, refused: "400"},
}

// chunkCases are about bodies in chunks.
var chunkCases = []hostile{
	{name: "several chunks", sent: rawPost("Transfer-Encoding: chunked\r\n", "1\r\n[\r\n3\r\n{}]\r\n0\r\n\r\n"), passed: posted + "{B}"},
	{name: "a chunk with leading zeros", sent: rawPost("Transfer-Encoding: chunked\r\n", "00004\r\n[{}]\r\n000\r\n\r\n"), passed: posted + "{B}"},
	{name: "a chunk with an extension", sent: rawPost("Transfer-Encoding: chunked\r\n", "4;a=\"b\"\r\n[{}]\r\n0;c\r\n\r\n"), passed: posted + "{B}"},
	{name: "a chunk with a long extension", sent: rawPost("Transfer-Encoding: chunked\r\n", "4;"+strings.Repeat("a", 16_383)+"\r\n[{}]\r\n0\r\n\r\n"), passed: posted + "{B}"},
	{name: "a chunk with an extension of more than 16 KiB", sent: rawPost("Transfer-Encoding: chunked\r\n", "4;"+strings.Repeat("a", 40_000)+"\r\n[{}]\r\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a bare LF in an extension", sent: rawPost("Transfer-Encoding: chunked\r\n", "4;a\nb\r\n[{}]\r\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a bare CR in an extension", sent: rawPost("Transfer-Encoding: chunked\r\n", "4;a\rb\r\n[{}]\r\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a chunk's size before a bare LF", sent: rawPost("Transfer-Encoding: chunked\r\n", "4\n[{}]\r\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a chunk before a bare LF", sent: rawPost("Transfer-Encoding: chunked\r\n", "4\r\n[{}]\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a chunk that is longer than it says", sent: rawPost("Transfer-Encoding: chunked\r\n", "3\r\n[{}]\r\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a chunk of negative size", sent: rawPost("Transfer-Encoding: chunked\r\n", "-4\r\n[{}]\r\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a chunk with a plus", sent: rawPost("Transfer-Encoding: chunked\r\n", "+4\r\n[{}]\r\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a chunk with 0x", sent: rawPost("Transfer-Encoding: chunked\r\n", "0x4\r\n[{}]\r\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a chunk without size", sent: rawPost("Transfer-Encoding: chunked\r\n", "\r\n[{}]\r\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a chunk above 64 bits", sent: rawPost("Transfer-Encoding: chunked\r\n", "10000000000000004\r\n[{}]\r\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a chunk above 63 bits", sent: rawPost("Transfer-Encoding: chunked\r\n", "8000000000000004\r\n[{}]\r\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a chunk with a space before its size", sent: rawPost("Transfer-Encoding: chunked\r\n", " 4\r\n[{}]\r\n0\r\n\r\n"), refused: "400", late: true},
	{name: "a chunk with a tab behind its size", sent: rawPost("Transfer-Encoding: chunked\r\n", "4\t\r\n[{}]\r\n0\r\n\r\n"), passed: posted + "{B}"},
	{name: "trailers", sent: rawPost("Transfer-Encoding: chunked\r\nTrailer: X-Sum\r\n", "4\r\n[{}]\r\n0\r\nX-Sum: 1\r\n\r\n"), passed: posted + "{B}", ends: true},
	{name: "trailers that nobody announced", sent: rawPost("Transfer-Encoding: chunked\r\n", "4\r\n[{}]\r\n0\r\nX-Sum: 1\r\n\r\n"), passed: posted + "{B}", ends: true},
	{name: "an address and a cookie in the trailers", sent: rawPost("Transfer-Encoding: chunked\r\n", "4\r\n[{}]\r\n0\r\nX-Forwarded-For: 1.2.3.4\r\nCookie: a=b\r\n\r\n"), refused: "400", late: true},
	{name: "a length in the trailers", sent: rawPost("Transfer-Encoding: chunked\r\n", "4\r\n[{}]\r\n0\r\nContent-Length: 40\r\n\r\n"), refused: "400", late: true},
	{name: "a coding in the trailers", sent: rawPost("Transfer-Encoding: chunked\r\n", "4\r\n[{}]\r\n0\r\nTransfer-Encoding: chunked\r\n\r\n"), refused: "400", late: true},
	{name: "a host in the trailers", sent: rawPost("Transfer-Encoding: chunked\r\n", "4\r\n[{}]\r\n0\r\nHost: evil\r\n\r\n"), refused: "400", late: true},
	{name: "a length announced as trailer", sent: rawPost("Transfer-Encoding: chunked\r\nTrailer: Content-Length\r\n", chunks4), refused: "400"},
	{name: "a trailer before a bare LF", sent: rawPost("Transfer-Encoding: chunked\r\n", "4\r\n[{}]\r\n0\r\nX: 1\n\r\n"), passed: posted + "{B}", ends: true},
}

// linesAndNames are about the lines of a head.
var linesAndNames = []hostile{
	{name: "a folded header", sent: rawGet("X: a\r\n b\r\n"), refused: "400"},
	{name: "a header folded by a tab", sent: rawGet("X: a\r\n\tb\r\n"), refused: "400"},
	{name: "a folded first header", sent: "GET {P} HTTP/1.1\r\n X: a\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "a header folded to nothing", sent: rawGet("X: a\r\n \r\n"), refused: "400"},
	{name: "a bare CR in a value", sent: rawGet("X: a\rb\r\n"), refused: "400"},
	{name: "a bare LF between headers", sent: rawGet("X: a\nY: b\r\n"), refused: "400"},
	{name: "bare LFs only", sent: "GET {P} HTTP/1.1\nHost: h\n\n", refused: "400"},
	{name: "a bare LF behind the request line", sent: "GET {P} HTTP/1.1\nHost: h\r\n\r\n", passed: gotten + "\r\n"},
	{name: "bare LFs and no headers", sent: "GET {P} HTTP/1.1\n\n", refused: "400"},
	{name: "a head that ends in bare LFs", sent: "GET {P} HTTP/1.1\r\nHost: h\n\n", refused: "400"},
	{name: "a head that ends in LF and CR LF", sent: "GET {P} HTTP/1.1\r\nHost: h\n\r\n", refused: "400"},
	{name: "a NUL in a value", sent: rawGet("X: a\x00b\r\n"), refused: "400"},
	{name: "a NUL in a name", sent: rawGet("X\x00: a\r\n"), refused: "400"},
	{name: "a control character in a value", sent: rawGet("X: a\x01b\r\n"), refused: "400"},
	{name: "a DEL in a value", sent: rawGet("X: a\x7fb\r\n"), refused: "400"},
	{name: "bytes above 127 in a value", sent: rawGet("X: \xff\xc3\xa4\r\n"), passed: gotten + "X: \xff\xc3\xa4\r\n\r\n"},
	{name: "a header without colon", sent: rawGet("X\r\n"), refused: "400"},
	{name: "a header without name", sent: rawGet(": a\r\n"), refused: "400"},
	{name: "a name with a space before the colon", sent: rawGet("X : a\r\n"), refused: "400"},
	{name: "a name with a space within", sent: rawGet("X Y: a\r\n"), refused: "400"},
	{name: "a name in parentheses", sent: rawGet("(X): a\r\n"), refused: "400"},
	{name: "a name above 127", sent: rawGet("X\xff: a\r\n"), refused: "400"},
	{name: "a name with an underscore", sent: rawGet("X_Y: a\r\n"), passed: gotten + "X_Y: a\r\n\r\n"},
	{name: "a value with colons", sent: rawGet("X: a: b\r\n"), passed: gotten + "X: a: b\r\n\r\n"},
	{name: "empty lines before a request", sent: "\r\n\r\n" + rawGet(""), passed: gotten + "\r\n"},
	{name: "two hosts", sent: rawGet("Host: h\r\n"), refused: "400"},
	{name: "two hosts, spelt differently", sent: rawGet("hOST: other\r\n"), refused: "400"},
	{name: "no host", sent: "GET {P} HTTP/1.1\r\n\r\n", refused: "400"},
	{name: "an empty host", sent: "GET {P} HTTP/1.1\r\nHost: \r\n\r\n", refused: "400"},
	{name: "two hosts in one", sent: "GET {P} HTTP/1.1\r\nHost: a, b\r\n\r\n", refused: "400"},
	{name: "a host with a path", sent: "GET {P} HTTP/1.1\r\nHost: a/b\r\n\r\n", refused: "400"},
	{name: "a host with a user", sent: "GET {P} HTTP/1.1\r\nHost: u@a\r\n\r\n", refused: "400"},
	{name: "a host with a space", sent: "GET {P} HTTP/1.1\r\nHost: a b\r\n\r\n", refused: "400"},
	{name: "a host with a port and a number", sent: "GET {P} HTTP/1.1\r\nHost: [::1]:80\r\n\r\n", passed: "GET {P} HTTP/1.1\r\nHost: [::1]:80\r\n\r\n"},
	{name: "several cookies of our name", sent: rawGet("Cookie: BAYEUX_BROWSER=a; BAYEUX_BROWSER=b\r\nCookie: BAYEUX_BROWSER=\"c\"\r\n"), passed: gotten + "Cookie: BAYEUX_BROWSER=a; BAYEUX_BROWSER=b\r\nCookie: BAYEUX_BROWSER=\"c\"\r\n\r\n"},
	{name: "a forged tag", sent: rawGet("Cookie: BAYEUX_BROWSER=ZZZZZZZZaaaaaaaaaaaaaaaaaa\r\n"), passed: gotten + "Cookie: BAYEUX_BROWSER=ZZZZZZZZaaaaaaaaaaaaaaaaaa\r\n\r\n"},
	{name: "a cookie of 4 KB", sent: rawGet("Cookie: BAYEUX_BROWSER=" + strings.Repeat("a", 4096) + "\r\n"), passed: gotten + "Cookie: BAYEUX_BROWSER=" + strings.Repeat("a", 4096) + "\r\n\r\n"},
}

// targetCases have unusual request targets.
var targetCases = []hostile{
	{name: "dots above the root", sent: "GET {P}/../../x HTTP/1.1\r\n" + hostLine + "\r\n", passed: "GET {P}/../../x HTTP/1.1\r\n" + hostLine + "\r\n"},
	{name: "encoded dots and slashes", sent: "GET {P}%2f..%2F%2e%2e/x HTTP/1.1\r\n" + hostLine + "\r\n", passed: "GET {P}%2f..%2F%2e%2e/x HTTP/1.1\r\n" + hostLine + "\r\n"},
	{name: "two slashes", sent: "GET /{P} HTTP/1.1\r\n" + hostLine + "\r\n", passed: "GET /{P} HTTP/1.1\r\n" + hostLine + "\r\n"},
	{name: "a parameter", sent: "GET {P};x=/y HTTP/1.1\r\n" + hostLine + "\r\n", passed: "GET {P};x=/y HTTP/1.1\r\n" + hostLine + "\r\n"},
	{name: "a backslash", sent: "GET {P}\\..\\x HTTP/1.1\r\n" + hostLine + "\r\n", passed: "GET {P}\\..\\x HTTP/1.1\r\n" + hostLine + "\r\n"},
	{name: "no slash", sent: "GET x{P} HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "a query alone", sent: "GET ?x HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "no target", sent: "GET  HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "two spaces", sent: "GET  {P} HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "a tab instead of a space", sent: "GET\t{P}\tHTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "a space in the target", sent: "GET {P} x HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "a request in the target", sent: "GET {P}\rX: a HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "a NUL in the target", sent: "GET {P}\x00 HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "a byte above 127 in the target", sent: "GET {P}\xff HTTP/1.1\r\n" + hostLine + "\r\n", passed: "GET {P}\xff HTTP/1.1\r\n" + hostLine + "\r\n"},
	{name: "absolute form", sent: "GET http://a:81{P}?q HTTP/1.1\r\nHost: other\r\n\r\n", passed: "GET {P}?q HTTP/1.1\r\nHost: a:81\r\n\r\n"},
	{name: "absolute form of a host alone", sent: "OPTIONS http://a HTTP/1.1\r\nHost: a\r\n\r\n", passed: "OPTIONS / HTTP/1.1\r\nHost: a\r\n\r\n"},
	{name: "absolute form with a user", sent: "GET http://u:p@a{P} HTTP/1.1\r\nHost: a\r\n\r\n", refused: "400"},
	{name: "absolute form without host", sent: "GET http://{P} HTTP/1.1\r\nHost: a\r\n\r\n", refused: "400"},
	{name: "absolute form of another scheme", sent: "GET ftp://a{P} HTTP/1.1\r\nHost: a\r\n\r\n", refused: "400"},
	{name: "absolute form within a path", sent: "GET /http://a{P} HTTP/1.1\r\nHost: b\r\n\r\n", passed: "GET /http://a{P} HTTP/1.1\r\nHost: b\r\n\r\n"},
	{name: "a star that is no OPTIONS", sent: "GET * HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "a star and more", sent: "OPTIONS *x HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
}

// versionsAndMethods are about the ends of the request line.
var versionsAndMethods = []hostile{
	{name: "CONNECT", sent: "CONNECT a:80 HTTP/1.1\r\nHost: a:80\r\n\r\n", refused: "405"},
	{name: "CONNECT of a path", sent: "CONNECT {P} HTTP/1.1\r\n" + hostLine + "\r\n", refused: "405"},
	{name: "TRACE", sent: "TRACE {P} HTTP/1.1\r\n" + hostLine + "Max-Forwards: 1\r\n\r\n", refused: "405"},
	{name: "a method in small letters", sent: "get {P} HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "HEAD in small letters", sent: "Head {P} HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "a method with a separator", sent: "GE(T {P} HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "no method", sent: " {P} HTTP/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "a method of WebDAV", sent: "PROPFIND {P} HTTP/1.1\r\n" + hostLine + "\r\n", passed: "PROPFIND {P} HTTP/1.1\r\n" + hostLine + "\r\n"},
	{name: "HTTP/1.2", sent: "GET {P} HTTP/1.2\r\n" + hostLine + "\r\n", refused: "505"},
	{name: "HTTP/2.0", sent: "GET {P} HTTP/2.0\r\n" + hostLine + "\r\n", refused: "505"},
	{name: "HTTP/0.9", sent: "GET {P}\r\n", refused: "400"},
	{name: "http in small letters", sent: "GET {P} http/1.1\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "HTTP/1.10", sent: "GET {P} HTTP/1.10\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "HTTP/1.1 and a space", sent: "GET {P} HTTP/1.1 \r\n" + hostLine + "\r\n", refused: "400"},
	{name: "HTTP/1.1 and something", sent: "GET {P} HTTP/1.1 x\r\n" + hostLine + "\r\n", refused: "400"},
	{name: "the preface of HTTP/2", sent: "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", refused: "400"},
	{name: "the beginning of TLS", sent: "\x16\x03\x01\x00\xf1\x01\x00\x00\xed\x03\x03\r\n\r\n", refused: "400"},
	{name: "HTTP/1.0", sent: "GET {P} HTTP/1.0\r\n\r\n", passed: "GET {P} HTTP/1.1\r\nHost: {A}\r\n\r\n", ends: true},
}

// hopsAndUpgrades are about headers for one hop, and about other protocols.
var hopsAndUpgrades = []hostile{
	{name: "a nominated length", sent: rawPost("Connection: Content-Length\r\nContent-Length: 4\r\n", "[{}]"), passed: posted + lined},
	{name: "a nominated coding", sent: rawPost("Connection: Transfer-Encoding\r\nTransfer-Encoding: chunked\r\n", chunks4), passed: posted + "{B}"},
	{name: "a nominated host", sent: rawGet("Connection: Host\r\n"), passed: gotten + "\r\n"},
	{name: "a nominated cookie", sent: rawGet("Connection: x, cookie\r\nCookie: a=b\r\n"), passed: gotten + "Cookie: a=b\r\n\r\n"},
	{name: "nominated headers", sent: rawGet("Connection: x-a\r\nConnection: X-B , x-c\r\nX-A: 1\r\nX-B: 1\r\nX-C: 1\r\nX-D: 1\r\n"), passed: gotten + "X-D: 1\r\n\r\n"},
	{name: "headers of a hop", sent: rawGet("Keep-Alive: 5\r\nTE: trailers\r\nProxy-Connection: close\r\nProxy-Authorization: x\r\nTrailer: X\r\n"), passed: gotten + "\r\n"},
	{name: "an upgrade to h2c", sent: rawGet("Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAoAAAAAIAAAAA\r\n"), passed: gotten + "\r\n"},
	{name: "an upgrade to h2c without nomination", sent: rawGet("Upgrade: h2c\r\nHTTP2-Settings: x\r\n"), passed: gotten + "\r\n"},
	{name: "an upgrade to TLS", sent: rawGet("Connection: Upgrade\r\nUpgrade: TLS/1.2\r\n"), passed: gotten + "\r\n"},
	{name: "an upgrade with a body", sent: rawGet("Connection: Upgrade\r\nUpgrade: websocket\r\nContent-Length: 4\r\n") + "[{}]", refused: "400"},
	{name: "an upgrade with chunks", sent: rawGet("Connection: Upgrade\r\nUpgrade: websocket\r\nTransfer-Encoding: chunked\r\n") + chunks4, refused: "400"},
	{name: "an upgrade by POST", sent: rawPost("Connection: Upgrade\r\nUpgrade: websocket\r\nContent-Length: 4\r\n", "[{}]"), passed: posted + lined},
	{name: "an upgrade in HTTP/1.0", sent: "GET {P} HTTP/1.0\r\n" + hostLine + "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n", passed: gotten + "\r\n", ends: true},
	{name: "an upgrade that is not nominated", sent: rawGet("Upgrade: websocket\r\n"), passed: gotten + "\r\n"},
	{name: "an upgrade that is refused", sent: rawGet("Connection: Upgrade\r\nUpgrade: websocket\r\n"), passed: gotten + "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"},
	{name: "an expectation", sent: rawPost("Expect: miracles\r\nContent-Length: 4\r\n", "[{}]"), refused: "417"},
	{name: "an expectation and another", sent: rawPost("Expect: 100-continue\r\nExpect: miracles\r\nContent-Length: 4\r\n", "[{}]"), refused: "417"},
	{name: "two expectations in one", sent: rawPost("Expect: 100-continue, miracles\r\nContent-Length: 4\r\n", "[{}]"), refused: "417"},
	{name: "an expectation of a GET", sent: rawGet("Expect: miracles\r\n"), refused: "417"},
}

// maxHeadPadding fills up a head, to a few bytes.
var maxHeadPadding = "X: " + strings.Repeat("x", framing.MaxHead-60) + "\r\n"

// sizeCases exceed size limits.
var sizeCases = []hostile{
	{name: "many headers", sent: rawGet(strings.Repeat("X: 1\r\n", 250)), passed: gotten + strings.Repeat("X: 1\r\n", 250) + "\r\n"},
	{name: "too many headers", sent: rawGet(strings.Repeat("X: 1\r\n", 260)), refused: "400"},
	{name: "too many headers that are nominated", sent: rawGet("Connection: a" + strings.Repeat(",a", 32) + "\r\n"), refused: "400"},
	{name: "many headers that are nominated", sent: rawGet("Connection: a" + strings.Repeat(",a", 31) + "\r\nA: 1\r\n"), passed: gotten + "\r\n"},
	{name: "a head as long as it may be", sent: rawGet(maxHeadPadding), passed: gotten + maxHeadPadding + "\r\n"},
	{name: "a head of 20 KB in many headers", sent: rawGet(strings.Repeat("X: 1\r\n", 3400)), refused: "431"},
	{name: "a head of 20 KB in one header", sent: rawGet("X: " + strings.Repeat("x", 20_000) + "\r\n"), refused: "431"},
	{name: "a long target", sent: "GET {P}?" + strings.Repeat("x", 8000) + " HTTP/1.1\r\n" + hostLine + "\r\n", passed: "GET {P}?" + strings.Repeat("x", 8000) + " HTTP/1.1\r\n" + hostLine + "\r\n"},
	{name: "a target that is too long", sent: "GET {P}?" + strings.Repeat("x", 20_000) + " HTTP/1.1\r\n" + hostLine + "\r\n", refused: "431"},
	{name: "a method that is too long", sent: strings.Repeat("X", 20_000) + " {P} HTTP/1.1\r\n" + hostLine + "\r\n", refused: "431"},
	{name: "a body that is too long", sent: "POST /cometd HTTP/1.1\r\n" + hostLine + fmt.Sprintf("Content-Length: %d\r\n\r\n", 2<<20) + strings.Repeat("[{}]", 5000), refused: "413"},
}
