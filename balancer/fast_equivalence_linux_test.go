package balancer

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// The same varied requests go through a balancer with event loops and one without. Servers, clients, metrics, warnings and the
// access log must not be able to tell them apart, so a rule for application requests cannot be added to one path only.
func TestApplicationRequestsBothWays(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	const exchanges = 300
	for seed, change := range []func(*Config){
		func(*Config) {},
		func(c *Config) { c.RequestIDHeader = DefaultConfig().RequestIDHeader },
		func(c *Config) { c.Routing.RouteCookie = "sid" },
		func(c *Config) { c.TrustedProxies = []string{"127.0.0.1"} },
		func(c *Config) { c.Keys.Cookie = false },
	} {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			servers := []*tap{newTap(t), newTap(t)}
			loop := startPath(t, true, everythingOverTLS, servers, change)
			handler := startPath(t, false, everythingOverTLS, servers, change)
			draw := exchangeDraw{Rand: rand.New(rand.NewPCG(uint64(seed), 1))}
			for _, c := range loop.fleet.Snapshot().Comets {
				draw.cookies = append(draw.cookies, sticky.Repin(c.NameTag, "0123456789ABCDEFGH"))
			}
			for range exchanges {
				method, request := draw.request()
				response := draw.response(method)
				mustBeAlike(t, loop.exchange(method, request, response), handler.exchange(method, request, response))
			}
			relayed, handedOver := loop.fastAnswers(), loop.scrape("lane_exits_total", "reason=answer")
			if relayed < exchanges/10 || handedOver < exchanges/20 {
				t.Errorf("the loops relayed %d responses and handed %v over, which is too few for a comparison", relayed, handedOver)
			}
			mustBeAlike(t, loop.stopAndReport(), handler.stopAndReport())
		})
	}
}

// varying matches what differs between any two balancers: the random part of a cookie, request IDs, and times, also the date of a refusal.
var varying = regexp.MustCompile(`((?:HALLEY_SERVER\w*|BAYEUX_BROWSER)=\w{8})\w{18}|(X-Request-Id: )[\w-]{16,}|("(?:time|seconds|waited|request_id)":)[^,}]+` +
	`|Date: .*\nRetry-After`)

func mustBeAlike(t *testing.T, inLoop, inHandler string) {
	t.Helper()
	if inLoop == inHandler {
		return
	}
	at := max(0, commonPrefixLen([]byte(inLoop), []byte(inHandler))-600)
	t.Fatalf("with event loops:\n%.1000s\n\nwithout:\n%.1000s", inLoop[at:], inHandler[at:])
}

// comparedPath is one of the two balancers, with a client.
type comparedPath struct {
	*testBalancer
	servers []*tap
	conn    net.Conn
	br      *bufio.Reader
}

func startPath(t *testing.T, hasLoops, isSecure bool, servers []*tap, change func(*Config)) *comparedPath {
	cfg := quickConfig()
	cfg.CheckInterval = time.Hour
	cfg.AccessLog = filepath.Join(t.TempDir(), "access.log")
	for i, s := range servers {
		cfg.Comets = append(cfg.Comets, fmt.Sprintf("http://%s name=node%d", s.addr, i))
	}
	change(&cfg)
	b, err := New(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	if !hasLoops {
		b.fast = nil
	}
	p := &comparedPath{testBalancer: startBalancerOverTLSIf(t, b, isSecure), servers: servers}
	p.until("all servers take clients", func() bool { return b.Ready() && b.fleet.Snapshot().NumAccepting() == len(servers) })
	if hasLoops {
		p.syncLoops()
	}
	p.conn = p.connection()
	p.br = bufio.NewReader(p.conn)
	return p
}

// exchange returns what each server and the client have received.
func (p *comparedPath) exchange(method, request, response string) string {
	for _, s := range p.servers {
		s.take()
		s.answerWith(response)
	}
	p.conn.SetDeadline(time.Now().Add(time.Minute))
	io.WriteString(p.conn, request)
	res, err := http.ReadResponse(p.br, &http.Request{Method: method})
	if err != nil {
		p.t.Fatalf("%.500q with the response %.500q: %v", request, response, err)
	}
	body, err := io.ReadAll(res.Body)
	var heads, bodies strings.Builder
	for i, s := range p.servers {
		head, upload, _ := strings.Cut(strings.Join(s.take(), ""), "\r\n\r\n")
		fmt.Fprintf(&heads, "server %d: %s\n", i, head)
		bodies.WriteString(upload)
	}
	fmt.Fprintln(&heads, "client:", res.Status, res.TransferEncoding, res.Close, res.Trailer, err)
	res.Header.Write(&heads)
	return varying.ReplaceAllString(heads.String(), "$1$2$3") + bodies.String() + string(body)
}

// stopAndReport returns the warnings, the metrics and the access log.
func (p *comparedPath) stopAndReport() string {
	p.conn.Close()
	p.until("the last request is recorded", func() bool { return !p.hasClients() })
	p.stop()
	lines := p.Comets()[0].Warnings
	registry := prometheus.NewRegistry()
	registry.MustRegister(p.Collectors()...)
	families, err := registry.Gather()
	if err != nil {
		p.t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			value := m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
			if !dependsOnPath.MatchString(f.GetName()) {
				lines = append(lines, fmt.Sprint(f.GetName(), m.Label, value))
			}
		}
	}
	log, err := os.ReadFile(p.conf().AccessLog)
	if err != nil || len(log) == 0 {
		p.t.Fatalf("the access log is empty: %v", err)
	}
	return strings.Join(lines, "\n") + varying.ReplaceAllString(string(log), "$1$2$3")
}

// dependsOnPath matches the metrics about the loops themselves, about pools of connections, and about certificates.
var dependsOnPath = regexp.MustCompile(`_lane_|_connections$|_certificate_`)

// exchangeDraw makes random requests and responses.
type exchangeDraw struct {
	*rand.Rand
	cookies []string // one for each server
}

// someOf returns each line with its chance in percent.
func (d exchangeDraw) someOf(chances map[string]int) (lines string) {
	for _, line := range slices.Sorted(maps.Keys(chances)) {
		if d.IntN(100) < chances[line] {
			lines += line + "\r\n"
		}
	}
	return lines
}

func (d exchangeDraw) body(sizes ...int) string {
	size := oneOf(d.Rand, sizes...)
	return strings.Repeat("0\r\n\r\nabcdefgh", size/13+1)[:size]
}

func (d exchangeDraw) request() (method, request string) {
	method = oneOf(d.Rand, "GET", "GET", "GET", "GET", "POST", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "HEAD")
	target := oneOf(d.Rand, "/", "/app.js", "/api/orders/1", "/search?q=", "/a/../b?c=%20&token=secret", "/cometdx", "/app;jsessionid=1", "/events/"+strings.Repeat("c", 31), "/halley/v1/x")
	affinity, browser := "HALLEY_SERVER="+oneOf(d.Rand, d.cookies...), "BAYEUX_BROWSER="+oneOf(d.Rand, d.cookies...)
	cookies := oneOf(d.Rand, "", "sid=1.node1", "sid=unknown", browser, "HALLEY_SERVER=gonegone0123456789ABCDEFGH",
		affinity, affinity, "sid=1.node0; "+affinity, affinity+"; "+browser, affinity+"; BAYEUX_BROWSER=old; "+browser)
	request = method + " " + target + " HTTP/1.1\r\nHost: h\r\nAccept: " + oneOf(d.Rand, "text/html", "*/*", "text/event-stream") + "\r\n"
	if cookies != "" {
		request += "Cookie: " + cookies + "\r\n"
	}
	request += d.someOf(map[string]int{
		"Origin: http://h": 30, "Sec-Fetch-Site: cross-site": 20, "Sec-Fetch-Dest: iframe": 20, "user-agent: tester": 50, "Referer: http://h/a": 30,
		"Connection: keep-alive, X-Mine\r\nX-Mine: 1": 20, "X-Forwarded-For: 192.0.2.1": 20, "X_Real_Ip: 1": 10, "Authorization: Bearer x": 20,
		"Accept-Encoding: gzip": 50, "Range: bytes=0-": 10, "If-None-Match: \"1\"": 20, "Upgrade: h2c": 3, "Halley-Move: x": 10,
	})
	if hasBody := (method[0] == 'P') != (d.IntN(10) == 0); !hasBody {
		return method, request + "\r\n"
	}
	body := d.body(0, 10, 10, 10, 500, 500, maxBufferedBody, maxBufferedBody+1, 40_000)
	return method, fmt.Sprintf("%sContent-Length: %d\r\n\r\n%s", request, len(body), body)
}

func (d exchangeDraw) response(method string) string {
	status := oneOf(d.Rand, 200, 200, 200, 200, 201, 204, 206, 302, 304, 401, 404, 421, 500, 503)
	head := fmt.Sprintf("HTTP/1.1 %d %s\r\n", status, http.StatusText(status)) + d.someOf(map[string]int{
		"Set-Cookie: sid=2; Path=/": 15, "set-cookie: BAYEUX_BROWSER=own": 3, "Set-Cookie: long=1; Max-Age=9999": 3, "Location: http://h/b": 20,
		"Cache-Control: " + oneOf(d.Rand, "private", "public, max-age=60", "no-cache"): 50, "ETag: \"1\"": 30, "content-type: text/html": 70,
		"Content-Encoding: gzip": 20, "Server: s": 30, "Date: Fri, 01 Jan 2027 00:00:00 GMT": 50, "Vary: Cookie\r\nVary: Accept": 20,
		"Keep-Alive: timeout=5": 20, "Connection: close": 5, "X-Request-Id: theirs": 10, "WWW-Authenticate: Negotiate": 5,
	})
	content := d.body(0, 2, 2, 2000, 2000, 20_000, upstream.MaxLoopAnswer-500, maxBufferedAnswer+1)
	framing, body := fmt.Sprintf("Content-Length: %d\r\n", len(content)), content
	if d.IntN(3) == 0 {
		framing, body = d.inChunks(content)
	}
	isEmpty := status == http.StatusNoContent || status == http.StatusNotModified
	if isEmpty {
		framing = oneOf(d.Rand, "", "", framing)
	}
	if isEmpty || method == http.MethodHead {
		body = ""
	}
	return head + framing + "\r\n" + body
}

func (d exchangeDraw) inChunks(content string) (framing, body string) {
	framing = "Transfer-Encoding: chunked\r\n"
	size := oneOf(d.Rand, "%x", "%x", "%04X", "%x;a=b")
	for chunk := range slices.Chunk([]byte(content), 500+d.IntN(9000)) {
		body += fmt.Sprintf(size+"\r\n%s\r\n", len(chunk), chunk)
	}
	if d.IntN(5) == 0 {
		return framing + oneOf(d.Rand, "", "Trailer: X-Sum\r\n"), body + "0\r\nX-Sum: 1\r\n\r\n"
	}
	return framing, body + "0\r\n\r\n"
}

// An event loop forwards exactly the application requests that the handler forwards, and in the same form.
func FuzzAppRequestBothWays(f *testing.F) {
	needsFastPath(f)
	for _, rest := range []string{
		"", "Content-Length: 0\r\n", "Content-Length: 2\r\n", "Content-Length: 4\r\n\r\nab", "Expect: x\r\n", "Host: b\r\n", "X : y\r\n", "A: b\n",
		"Transfer-Encoding: identity\r\n", "Transfer-Encoding: chunked\r\n\r\n0\r\n", "Cookie: HALLEY_SERVER=x\r\n", "Trailer: X\r\n",
	} {
		f.Add(uint8(0), "page", rest)
		f.Add(uint8(1), "page", rest)
	}
	for _, path := range []string{"/a", "../a", "?a=%zz", "\x01", "?\x7f", "#a", " ", "a://[", "?to=http://a b", "/[://", "cometd/readyz"} {
		f.Add(uint8(1), path, "")
	}
	addr := startFuzzBalancer(f, startMirror(f), 0, func(*Balancer) {})
	f.Fuzz(func(t *testing.T, method uint8, path, rest string) {
		mustRespondAlike(t, addr, fastLines[int(method)%len(fastLines)]+path+" HTTP/1.1\r\nHost: a\r\n"+rest+"\r\n")
	})
}

// startMirror starts a server that responds with the request that it has got.
func startMirror(f *testing.F) (addr string) {
	server := testenv.Listen(f)
	go http.Serve(server, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { //nolint:gosec // It ends with its listener.
		body, _ := io.ReadAll(r.Body)
		if r.Method == http.MethodPost && r.URL.Path == "/cometd" {
			io.WriteString(w, sessionUnknown)
			return
		}
		for _, name := range []string{"Cookie", "X-Request-Id", "X-Forwarded-Port", "Halley-Request-Age"} { // These vary by themselves.
			r.Header.Del(name)
		}
		io.WriteString(w, r.Method+r.RequestURI)
		r.Header.Write(w)
		w.Write(body)
	}))
	return server.Addr().String()
}

// mustRespondAlike relies on this: the handler ignores an empty line before a request, and a loop does not take such a request.
func mustRespondAlike(t *testing.T, addr, request string) {
	if inLoop, inHandler := responseTo(t, addr, request), responseTo(t, addr, "\r\n"+request); inLoop != inHandler {
		t.Errorf("%q gets from an event loop\n%q\nand from the handler\n%q", request, inLoop, inHandler)
	}
}
