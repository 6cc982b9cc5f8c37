package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// uploadServer is a server whose reaction to an upload is scripted. It responds to any other request with tapAnswer.
type uploadServer struct {
	url string

	mu sync.Mutex
	// Guarded by mu.
	heads  []uploadHeadFacts
	bodies []string // Those that have arrived whole.
	strays []string // What was no request.
}

// uploadHeadFacts says how the head of an upload has arrived.
type uploadHeadFacts struct {
	conn    int // The connections are numbered from 1.
	expects bool
}

// servedUpload is an upload whose head the server has read.
type servedUpload struct {
	uploadHeadFacts
	net.Conn
	server *uploadServer
	body   io.Reader
}

func (u servedUpload) say(text string) { io.WriteString(u.Conn, text) }

// ask sends a 100, if that is expected.
func (u servedUpload) ask() {
	if u.expects {
		u.say(continueHead)
	}
}

func (u servedUpload) read() {
	if body, err := io.ReadAll(u.body); err == nil {
		u.server.mu.Lock()
		defer u.server.mu.Unlock()
		u.server.bodies = append(u.server.bodies, string(body))
	}
}

// accept is the script of an ordinary server.
func (u servedUpload) accept() {
	u.ask()
	u.read()
	u.say(tapAnswer)
}

func newUploadServer(t *testing.T, script func(servedUpload)) *uploadServer {
	ln := testenv.Listen(t)
	t.Cleanup(func() { ln.Close() })
	s := &uploadServer{url: "http://" + ln.Addr().String()}
	go func() {
		for number := 1; ; {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go s.serve(conn, number, script)
			number++
		}
	}()
	return s
}

func (s *uploadServer) serve(conn net.Conn, number int, script func(servedUpload)) {
	defer conn.Close()
	for br := bufio.NewReader(conn); ; {
		if _, err := br.Peek(1); err != nil {
			return
		}
		r, err := http.ReadRequest(br)
		if err != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.strays = append(s.strays, fmt.Sprintf("%.60s", err))
			return
		}
		if r.URL.Path != "/upload" {
			io.Copy(io.Discard, r.Body)
			io.WriteString(conn, tapAnswer)
			continue
		}
		facts := uploadHeadFacts{conn: number, expects: r.Header.Get("Expect") == "100-continue"}
		s.mu.Lock()
		s.heads = append(s.heads, facts)
		s.mu.Unlock()
		script(servedUpload{uploadHeadFacts: facts, Conn: conn, server: s, body: r.Body})
	}
}

// seen returns what the server has received so far.
func (s *uploadServer) seen() (heads []uploadHeadFacts, bodies, strays []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heads, s.bodies, s.strays
}

// numberedBody returns a body in which a lost or repeated part shows.
func numberedBody(size int) string {
	var body strings.Builder
	for body.Len() < size {
		fmt.Fprintf(&body, "%d\n", body.Len())
	}
	return body.String()[:size]
}

func uploadHead(size int) string {
	return fmt.Sprintf("POST /upload HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n", size)
}
