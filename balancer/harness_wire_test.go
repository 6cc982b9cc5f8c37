package balancer

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// tap is a comet that writes down every byte that it gets, request by request.
type tap struct {
	addr string

	mu     sync.Mutex
	got    []string          // requests, complete or said to be broken; guarded by mu
	answer string            // guarded by mu
	conns  map[net.Conn]bool // the open ones; guarded by mu
}

const tapAnswer = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

// brokenMark prefixes input that the comet could not parse as one whole request.
const brokenMark = "BROKEN: "

func newTap(t testing.TB) *tap {
	t.Helper()
	ln := testenv.Listen(t)
	p := &tap{addr: ln.Addr().String(), answer: tapAnswer, conns: map[net.Conn]bool{}}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go p.serve(conn)
		}
	}()
	return p
}

func (p *tap) serve(conn net.Conn) {
	p.stands(conn, true)
	defer conn.Close()
	defer p.stands(conn, false)
	var wire bytes.Buffer
	in := bufio.NewReader(io.TeeReader(conn, &wire))
	for {
		wire.Next(wire.Len() - in.Buffered()) // the request before
		req, err := http.ReadRequest(in)
		var body []byte
		if err == nil {
			body, err = io.ReadAll(req.Body)
		}
		text := string(wire.Bytes()[:wire.Len()-in.Buffered()])
		if err != nil {
			if text != "" && !errors.Is(err, net.ErrClosed) {
				p.note(brokenMark + text)
			}
			return
		}
		if bytes.Contains(body, []byte("halleycheck")) {
			io.WriteString(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 4\r\n\r\n[{}]")
			return
		}
		if head, _, _ := strings.Cut(text, "\r\n\r\n"); len(req.TransferEncoding) > 0 {
			// Chunk boundaries are not compared.
			text = fmt.Sprintf("%s\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", head, len(body), body)
		}
		p.note(text)
		answer := tapAnswer
		if req.Host == "h" {
			p.mu.Lock()
			answer = p.answer
			p.mu.Unlock()
		}
		if req.Method == http.MethodHead && answer == tapAnswer {
			answer = strings.TrimSuffix(answer, "ok")
		}
		io.WriteString(conn, answer)
	}
}

func (p *tap) note(request string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.got = append(p.got, request)
}

// answerWith sets what it answers to requests for the host h from now on, byte for byte.
func (p *tap) answerWith(answer string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answer = answer
}

func (p *tap) stands(conn net.Conn, yes bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if yes {
		p.conns[conn] = true
	} else {
		delete(p.conns, conn)
	}
}

// openConns returns the open connections.
func (p *tap) openConns() []net.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.conns))
}

// sawBroken tells whether something broken has come.
func (p *tap) sawBroken() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.got, func(r string) bool { return strings.HasPrefix(r, brokenMark) })
}

// take returns what has come since it was last asked.
func (p *tap) take() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	got := p.got
	p.got = nil
	return got
}

// startWithTap is a balancer in front of a tap.
func startWithTap(t *testing.T, change func(*Config)) (*testBalancer, *tap) {
	t.Helper()
	p := newTap(t)
	cfg := quickConfig()
	cfg.CheckInterval = time.Hour
	cfg.Comets = []string{"http://" + p.addr}
	if change != nil {
		change(&cfg)
	}
	return runBalancer(t, cfg, nil), p
}

// Ways of sending the same bytes.
var ways = map[string]func(conn net.Conn, text string) error{
	"at once": func(conn net.Conn, text string) error {
		_, err := io.WriteString(conn, text)
		return err
	},
	"byte by byte": func(conn net.Conn, text string) error {
		for i := range len(text) {
			if _, err := conn.Write([]byte{text[i]}); err != nil {
				return err
			}
		}
		return nil
	},
	// The connection has served a publish, as it does for as long as a client is there.
	"on a connection in use": func(conn net.Conn, text string) error {
		const first = `[{"id":"1","channel":"/chat","clientId":"abc","data":"x"}]`
		fmt.Fprintf(conn, "POST /cometd HTTP/1.1\r\nHost: first\r\nContent-Length: %d\r\n\r\n%s", len(first), first)
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			return err
		}
		if body, err := io.ReadAll(resp.Body); err != nil || string(body) != "ok" {
			return fmt.Errorf("the first answer: %q, %w", body, err)
		}
		_, err = io.WriteString(conn, text)
		return err
	},
}

// send sends bytes on a new connection, in one of the ways, and returns all that comes back. It
// does not say that no more will come: the balancer has to know the end of a request by itself.
func (r *testBalancer) send(way, text string) (answers string, err error) {
	r.t.Helper()
	conn := testenv.Dial(r.t, r.addr)
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	sent := ways[way](conn, text) // fails when the balancer has closed before it was all written
	got, err := io.ReadAll(conn)
	if len(got) == 0 {
		err = errors.Join(sent, err)
	} else if e := net.Error(nil); !errors.As(err, &e) || !e.Timeout() {
		err = nil // a refusal may end in a reset: not all was read
	}
	return string(got), err
}

// addedLine is what the balancer says of itself and of the client, to any comet.
var addedLine = regexp.MustCompile(`(?i)\r\n(x-forwarded-(for|proto|host|port)|forwarded|traceparent|x-request-id): [^\r]*`)

// asSent leaves out of a request's head what the balancer added to it.
func asSent(request string) string {
	head, body, _ := strings.Cut(request, "\r\n\r\n")
	return addedLine.ReplaceAllString(head, "") + "\r\n\r\n" + body
}

// duplexConn is a connection of a client that sends and receives at once.
type duplexConn struct {
	net.Conn
	t    *testing.T
	body io.Writer // of the request
	end  func()    // ends a chunked one
	resp *http.Response
}

// answer reads the head of the answer.
func (c *duplexConn) answer() *http.Response {
	c.t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		c.t.Fatal(err)
	}
	c.resp = resp
	return resp
}

// openDuplex sends the head of a POST with a body of that length; -1 is chunked.
func openDuplex(b *testBalancer, length int64) *duplexConn {
	b.t.Helper()
	conn := testenv.Dial(b.t, b.addr)
	conn.SetDeadline(time.Now().Add(time.Minute))
	c := &duplexConn{Conn: conn, t: b.t, body: conn, end: func() {}}
	framing := fmt.Sprintf("Content-Length: %d", length)
	if length < 0 {
		framing = "Transfer-Encoding: chunked"
		chunked := httputil.NewChunkedWriter(conn)
		c.body, c.end = chunked, func() { chunked.Close(); io.WriteString(conn, "\r\n") }
	}
	fmt.Fprintf(conn, "POST /talk HTTP/1.1\r\nHost: h\r\n%s\r\n\r\n", framing)
	return c
}

var framings = map[string]func(n int64) int64{
	"fixed length": func(n int64) int64 { return n },
	"chunked":      func(int64) int64 { return -1 },
}

// getsAppResponse sends a request on a connection and reads the answer.
func getsAppResponse(t *testing.T, conn net.Conn) error {
	t.Helper()
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.WriteString(conn, "GET /page HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
		return err
	}
	buf := make([]byte, 4096)
	n, err := conn.Read(buf)
	if err == nil && !strings.HasPrefix(string(buf[:n]), "HTTP/1.1 200") {
		t.Errorf("answered %q", buf[:n])
	}
	return err
}

// isClosedByPeer reports whether the other side has closed a connection.
func isClosedByPeer(t *testing.T, conn net.Conn) {
	t.Helper()
	conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	if n, err := conn.Read(make([]byte, 1)); n != 0 || err == nil || strings.Contains(err.Error(), "timeout") {
		t.Errorf("it is open: %d, %v", n, err)
	}
}

// sendAndReadAll sends a request that ends the connection, and returns all that comes.
func sendAndReadAll(t *testing.T, conn net.Conn, request string) string {
	t.Helper()
	io.WriteString(conn, request)
	got, err := io.ReadAll(conn)
	if err != nil && len(got) == 0 {
		t.Fatal(err)
	}
	return string(got)
}

// postRaw sends messages on a connection of their own.
func postRaw(t *testing.T, conn net.Conn, body string) {
	t.Helper()
	if _, err := fmt.Fprintf(conn, "POST /cometd HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n%s", len(body), body); err != nil {
		t.Fatal(err)
	}
}

func (r *testBalancer) connection() testenv.Conn {
	r.t.Helper()
	return testenv.Dial(r.t, r.addr)
}

// endlessBody is an endless body of which nothing is kept.
type endlessBody struct{ n int64 }

func (p *endlessBody) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte((p.n + int64(i)) * 31 >> 3)
	}
	p.n += int64(len(b))
	return len(b), nil
}

// letClockAdvance belongs in a loop that never has to wait, because virtual time stands still while anything runs.
func letClockAdvance(t *testing.T) {
	if testenv.Virtual(t) {
		time.Sleep(10 * time.Millisecond)
	}
}

// flood is an endlessBody for a test that waits for a timeout meanwhile.
type flood struct {
	endlessBody
	t *testing.T
}

func (f *flood) Read(b []byte) (int, error) {
	letClockAdvance(f.t)
	return f.endlessBody.Read(b)
}

// recorder is a comet that keeps the last request as it came over the wire, and
// answers what it is told to, byte for byte.
type recorder struct {
	addr   string
	got    chan string
	answer atomic.Value // string
	// keeps says whether connections stay open. An unannounced close could race with the next request.
	keeps atomic.Bool
}

func (r *recorder) serve(conn net.Conn) {
	defer conn.Close()
	var wire bytes.Buffer
	in := bufio.NewReader(io.TeeReader(conn, &wire))
	for r.serveOne(conn, in, &wire) && r.keeps.Load() {
		wire.Reset()
	}
}

func (r *recorder) serveOne(conn net.Conn, in *bufio.Reader, wire *bytes.Buffer) bool {
	req, err := http.ReadRequest(in)
	if err != nil {
		return false
	}
	body, _ := io.ReadAll(req.Body)
	if bytes.Contains(body, []byte("halleycheck")) {
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 4\r\n\r\n[{}]")
		return false
	}
	select {
	case r.got <- wire.String():
	default:
	}
	io.WriteString(conn, r.answer.Load().(string))
	return true
}

func newRecorder(t *testing.T) *recorder {
	t.Helper()
	ln := testenv.Listen(t)
	r := &recorder{addr: ln.Addr().String(), got: make(chan string, 1)}
	r.answer.Store("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go r.serve(conn)
		}
	}()
	return r
}

// startWithRecorder is a balancer in front of a recorder.
func startWithRecorder(t *testing.T, changes ...func(*Config)) (*testBalancer, *recorder) {
	t.Helper()
	r := newRecorder(t)
	cfg := quickConfig()
	for _, change := range changes {
		change(&cfg)
	}
	cfg.CheckInterval = time.Hour
	cfg.Comets = []string{"http://" + r.addr}
	return runBalancer(t, cfg, nil), r
}

// raw sends bytes on a new connection and returns all that comes back until the end.
// It says that no more will come, unless the request does: the client of a poll would
// count as gone then.
func (r *testBalancer) raw(request string) string {
	r.t.Helper()
	conn := testenv.Dial(r.t, r.addr)
	defer conn.Close()
	io.WriteString(conn, request)
	if !strings.Contains(request, "Connection: close") {
		conn.CloseWrite()
	}
	conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	got, err := io.ReadAll(conn)
	if err != nil && len(got) == 0 { // a refusal may end in a reset: not all was read
		r.t.Fatal(err)
	}
	return string(got)
}

func isTimeout(err error) bool {
	e := net.Error(nil)
	return errors.As(err, &e) && e.Timeout()
}

// noise is text that deflate cannot make much shorter.
func noise(n int) []byte {
	rng := rand.New(rand.NewPCG(7, 7))
	p := make([]byte, n)
	for i := range p {
		p[i] = byte(' ' + rng.IntN(95))
	}
	return p
}

// commonPrefixLen returns the length of the common prefix.
func commonPrefixLen(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	return min(len(a), len(b))
}
