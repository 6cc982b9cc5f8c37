package balancer

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/textproto"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/balancer/settings"

	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// faultyClient sends messages in every way that a client may, and leaves at any moment.
type faultyClient struct {
	t      *testing.T
	addr   string
	from   net.Addr
	token  string
	ledger *ledger
	rnd    *rand.Rand

	n       int
	conn    net.Conn
	br      *bufio.Reader
	sent    []string          // ids of publishes
	verdict map[string]string // what the client was told of them: ok, or the error
}

func (c *faultyClient) dial() bool {
	if c.conn != nil {
		c.conn.Close()
	}
	d := net.Dialer{LocalAddr: c.from, Timeout: 10 * time.Second}
	conn, err := d.Dial("tcp", c.addr)
	if err != nil {
		c.t.Errorf("%s: %v", c.token, err)
		return false
	}
	conn.SetDeadline(time.Now().Add(60 * time.Second))
	c.conn, c.br = conn, bufio.NewReader(conn)
	return true
}

// message is the next request, and the id in it.
func (c *faultyClient) message(poll bool) (request, id string) {
	c.n++
	id = fmt.Sprintf("%s-%d", c.token, c.n)
	m := wireMessage{ID: id, Channel: "/chat", Data: c.token}
	if poll {
		m.Channel = "/meta/connect"
	} else {
		c.sent = append(c.sent, id)
	}
	if c.rnd.IntN(10) == 0 {
		m.Data += strings.Repeat(" ", c.rnd.IntN(20<<10))
	}
	body, _ := json.Marshal([]wireMessage{m})
	if c.rnd.IntN(20) == 0 {
		return fmt.Sprintf("POST /cometd HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(body), body), id
	}
	return rawRequest(string(body)), id
}

// readAnswer reads an answer, and tells whether the connection goes on.
func (c *faultyClient) readAnswer(id string) bool {
	res, err := http.ReadResponse(c.br, nil)
	if err != nil {
		c.t.Errorf("%s: no answer: %v", id, err)
		return false
	}
	body, err := io.ReadAll(res.Body)
	if err != nil {
		c.t.Errorf("%s: %v within the answer", id, err)
		return false
	}
	var replies []wireMessage
	if err := json.Unmarshal(body, &replies); err != nil || len(replies) != 1 || replies[0].ID != id || replies[0].Successful == nil {
		c.t.Errorf("%s: answered %d %.300q", id, res.StatusCode, body)
		return false
	}
	r := replies[0]
	if !*r.Successful {
		c.verdict[id], _, _ = strings.Cut(r.Error, ":")
	} else {
		c.verdict[id] = "ok"
		if strings.TrimSpace(r.Data) != c.token && r.Channel != "/meta/connect" {
			c.t.Errorf("%s: the answer is that to %.100q", id, r.Data)
		}
	}
	return !res.Close
}

// closeRandomly ends the connection, in one of the ways.
func (c *faultyClient) closeRandomly() {
	switch c.rnd.IntN(3) {
	case 0:
		resetConn(c.conn)
	case 1:
		c.conn.(testenv.Conn).CloseWrite()
		io.Copy(io.Discard, c.conn)
	}
	c.dial()
}

func (c *faultyClient) step() {
	request, id := c.message(c.rnd.IntN(4) == 0)
	switch way := c.rnd.IntN(20); {
	case way < 3: // in pieces
		for i := 0; i < len(request); {
			n := min(len(request)-i, 1+c.rnd.IntN(len(request)/3+1))
			io.WriteString(c.conn, request[i:i+n])
			i += n
			runtime.Gosched()
		}
	case way < 6: // another behind it
		more, next := c.message(c.rnd.IntN(4) == 0)
		io.WriteString(c.conn, request)
		if c.rnd.IntN(2) == 0 {
			runtime.Gosched()
		}
		io.WriteString(c.conn, more)
		if c.readAnswer(id) && c.readAnswer(next) {
			return
		}
		c.dial()
		return
	case way == 6: // and does not wait for the answer
		io.WriteString(c.conn, request)
		if c.rnd.IntN(2) == 0 {
			time.Sleep(time.Duration(c.rnd.IntN(10)) * time.Millisecond) // the comet may have it by then
		}
		c.closeRandomly()
		return
	case way == 7: // not whole
		io.WriteString(c.conn, request[:c.rnd.IntN(len(request))])
		c.closeRandomly()
		return
	default:
		io.WriteString(c.conn, request)
	}
	if !c.readAnswer(id) {
		c.dial()
	}
}

// checkLedger compares what the client was told with what has come to the comets.
func (c *faultyClient) checkLedger(told map[string]int) {
	for _, id := range c.sent {
		v, n := c.verdict[id], c.ledger.of(id)
		told[v]++
		switch {
		case n > 1:
			c.t.Errorf("%s came to comets %d times (told %q)", id, n, v)
		case v == "ok" && n != 1:
			c.t.Errorf("%s never came to a comet, but was answered", id)
		case v != "ok" && v != "502" && v != "" && n != 0:
			c.t.Errorf("%s came to a comet, but was answered %s", id, v)
		}
	}
}

// openFiles counts the descriptors of this process, or returns 0 where there is no /proc.
func openFiles() int {
	entries, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return 0
	}
	return len(entries)
}

// goroutines counts all but those that fasthttp keeps for its next connection, for up to
// 20 s.
func goroutines() int {
	stacks := make([]byte, 4<<20)
	stacks = stacks[:runtime.Stack(stacks, true)]
	return bytes.Count(stacks, []byte("\n\ngoroutine ")) + 1 - bytes.Count(stacks, []byte("created by github.com/valyala/fasthttp.(*workerPool)"))
}

// waitForLoopDescriptors waits until each event loop runs, and so has opened its own descriptors. Only Linux has loops.
func (r *testBalancer) waitForLoopDescriptors() {
	if !testenv.Linux {
		return
	}
	for range 2 * runtime.GOMAXPROCS(0) {
		ran := make(chan struct{})
		r.until("its loops run", func() bool { return r.loops.Next().Post(func() { close(ran) }) })
		<-ran
	}
}

// Under random faults of clients and comets, each publish reaches a comet at most once, in agreement with its reply. No
// client gets another's answer, and nothing leaks. HALLEY_FAULTS=1m runs each part for a minute.
func TestFaultsOnBothSides(t *testing.T) {
	testenv.NeedRealTime(t)
	lasts := time.Second
	if s := os.Getenv("HALLEY_FAULTS"); s != "" {
		var err error
		if lasts, err = time.ParseDuration(s); err != nil {
			t.Fatal(err)
		}
	}
	for name, limits := range map[string]settings.CometLimits{
		"no limits": {},
		"limits":    {MaxConns: 10, MaxHeld: 4, MaxWaiting: 6, MaxQueue: 20},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := quickConfig()
			cfg.Limits.Comet = limits
			cfg.Limits.Redial = 300 * time.Millisecond
			l := &ledger{seen: make(map[string]int)}
			var comets []*faultyComet
			for range 3 {
				c := newFaultyComet(t, l)
				comets = append(comets, c)
				cfg.Comets = append(cfg.Comets, "http://"+c.addr)
			}
			b := runBalancer(t, cfg, nil)
			b.waitForLoopDescriptors()
			files, running := openFiles(), goroutines()
			ctx, cancel := context.WithTimeout(t.Context(), lasts)
			defer cancel()
			var wg sync.WaitGroup
			wg.Go(func() { injectFaults(ctx, t, b, cfg, comets) })
			clients := make([]*faultyClient, testenv.Clients(48))
			for i := range clients {
				from := testenv.LoopbackIP(net.IPv4(127, 0, 1, byte(i+1)))
				c := &faultyClient{
					t: t, addr: b.addr, from: &net.TCPAddr{IP: from}, token: fmt.Sprintf("%s%d", name[:2], i),
					ledger: l, rnd: rand.New(rand.NewPCG(uint64(i), 1)), verdict: make(map[string]string),
				}
				clients[i] = c
				wg.Go(func() {
					for ok := c.dial(); ok && ctx.Err() == nil && !t.Failed(); {
						c.step()
					}
					c.conn.Close()
				})
			}
			wg.Wait()
			told := make(map[string]int)
			for _, c := range clients {
				c.checkLedger(told)
			}
			t.Logf("publishes by what their clients were told: %v, in fast %d", told, b.fastAnswers())
			b.waitUntilSettled()
			for _, c := range b.fleet.Snapshot().Comets {
				resourcesOf(c).pool.CloseIdle()
				b.fast.interruptRequests(resourcesOf(c).pool, upstream.Lost, false)
			}
			b.until("connections to comets are closed", func() bool {
				for _, c := range b.fleet.Snapshot().Comets {
					if resourcesOf(c).pool.NumConns() > 0 {
						return false
					}
				}
				return true
			})
			for _, c := range comets {
				c.kill()
			}
			b.until(fmt.Sprintf("there are as few descriptors (%d) and goroutines (%d) as before", files, running), func() bool {
				return openFiles() <= files+len(comets) && goroutines() <= running+4
			})
		})
	}
}

// injectFaults restarts comets, drains them, and has the balancer reload, until ctx ends.
func injectFaults(ctx context.Context, t *testing.T, b *testBalancer, cfg Config, comets []*faultyComet) {
	list, most := cfg.Comets, cfg.Limits.Comet
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
		n := rand.IntN(len(comets))
		switch i % 8 {
		case 0:
			comets[n].kill()
			if err := comets[n].start(); err != nil {
				t.Errorf("restart: %v", err)
			}
		case 2:
			_ = b.Drain(b.fleet.Snapshot().Comets[0].Name, n == 0) // it may be the only one
		case 4:
			for _, c := range b.Comets() {
				_ = b.Undrain(c.Name) // it may not drain
			}
		case 6:
			cfg.Comets = slices.Delete(slices.Clone(list), n, n+1)
			cfg.Limits.Comet = settings.CometLimits{MaxConns: 4 + n, MaxHeld: 2 + n, MaxWaiting: 3, MaxQueue: 5}
			cfg.Limits.MaxIdle, cfg.DrainTime = n, 200*time.Millisecond
			fallthrough
		case 7:
			if i%8 == 7 {
				cfg.Comets, cfg.Limits.Comet, cfg.Limits.MaxIdle = list, most, DefaultConfig().Limits.MaxIdle
			}
			if _, restart, err := b.Reload(cfg); err != nil || len(restart) > 0 {
				t.Errorf("reload: %v, %v", restart, err)
			}
		}
	}
	cfg.Comets, cfg.Limits.Comet = list, most
	if _, _, err := b.Reload(cfg); err != nil {
		t.Error(err)
	}
}

// waitUntilSettled waits until nothing is under way.
func (r *testBalancer) waitUntilSettled() {
	r.t.Helper()
	r.until("no client is left", func() bool {
		r.connLimiter.mu.Lock()
		defer r.connLimiter.mu.Unlock()
		return r.connLimiter.open == 0 && len(r.connLimiter.byIP) == 0 && r.fast.len() == 0 && r.clients.len() == 0
	})
	r.until("nothing is under way", func() bool {
		for _, c := range r.fleet.Snapshot().Comets {
			g := resourcesOf(c).permits
			if c.Load.Busy.Load() != 0 || c.Load.Held.Load() != 0 || g.Conns() != 0 || g.Waiters() != 0 {
				return false
			}
			for u := range limit.Use(limit.NumUses) {
				if g.InUse(u) != 0 || g.Queued(u) != 0 {
					return false
				}
			}
		}
		return r.scrape("requests_in_flight") == 0
	})
}

// ledger counts how often each message has come to any comet.
type ledger struct {
	mu   sync.Mutex
	seen map[string]int
}

func (l *ledger) note(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen[id]++
}

func (l *ledger) of(id string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seen[id]
}

// faultyComet is a comet that answers each message with its id and the token in it,
// in every way that a server may and in some that it must not.
type faultyComet struct {
	addr   string
	ledger *ledger
	serves sync.WaitGroup

	mu    sync.Mutex
	ln    net.Listener
	conns map[net.Conn]bool
}

func newFaultyComet(t *testing.T, l *ledger) *faultyComet {
	c := &faultyComet{addr: testenv.Addr(t), ledger: l, conns: make(map[net.Conn]bool)}
	if err := c.start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.kill(); c.serves.Wait() })
	return c
}

// start begins at its address, or begins anew.
func (c *faultyComet) start() error {
	ln, err := net.Listen("tcp", c.addr)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addr, c.ln = ln.Addr().String(), ln
	c.serves.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			c.mu.Lock()
			c.conns[conn] = true
			c.mu.Unlock()
			c.serves.Go(func() {
				defer func() {
					conn.Close()
					c.mu.Lock()
					delete(c.conns, conn)
					c.mu.Unlock()
				}()
				for br := bufio.NewReader(conn); c.serve(conn, br); {
				}
			})
		}
	})
	return nil
}

func (c *faultyComet) kill() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ln.Close()
	for conn := range c.conns {
		conn.Close()
	}
}

// wireMessage is a message, or the reply to one.
type wireMessage struct {
	ID         string `json:"id"`
	Channel    string `json:"channel"`
	Data       string `json:"data"`
	Successful *bool  `json:"successful,omitempty"`
	Error      string `json:"error,omitempty"`
}

// serve serves one request, and tells whether another may come.
func (c *faultyComet) serve(conn net.Conn, br *bufio.Reader) bool {
	if rand.IntN(8) == 0 { // it does not keep idle connections for long
		conn.SetReadDeadline(time.Now().Add(time.Duration(rand.IntN(20)) * time.Millisecond))
		if _, err := br.Peek(1); err != nil {
			return false
		}
	}
	conn.SetReadDeadline(time.Now().Add(time.Minute))
	tp := textproto.NewReader(br)
	if _, err := tp.ReadLine(); err != nil {
		return false
	}
	header, err := tp.ReadMIMEHeader()
	if err != nil {
		return false
	}
	fault := rand.IntN(40)
	if fault == 0 { // it dies within the request
		return false
	}
	length, _ := strconv.Atoi(header.Get("Content-Length"))
	body := make([]byte, length)
	if _, err := io.ReadFull(br, body); err != nil {
		return false
	}
	var messages []wireMessage
	if err := json.Unmarshal(body, &messages); err != nil {
		c.ledger.note("no messages") // nobody sends such
	}
	if strings.Contains(string(body), "halleycheck") || (len(messages) == 1 && messages[0].ID == "1") {
		answer := `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`
		_, err := fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(answer), answer)
		return err == nil
	}
	yes := true
	for i := range messages {
		if messages[i].Channel == "/meta/connect" {
			time.Sleep(time.Duration(rand.IntN(30)) * time.Millisecond) // it holds the poll
		} else {
			c.ledger.note(messages[i].ID)
		}
		messages[i].Successful = &yes
	}
	answer, _ := json.Marshal(messages)
	return c.answer(conn, answer, fault)
}

func (c *faultyComet) answer(conn net.Conn, body []byte, fault int) bool {
	pad := 0
	switch {
	case fault == 1:
		pad = 40 << 10 // more than the fast path takes
	case fault < 6:
		pad = rand.IntN(8 << 10)
	}
	body = append(body, strings.Repeat(" ", pad)...)
	head, rest := "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n", ""
	keep := true
	switch fault {
	case 10:
		head, keep = head+"Connection: close\r\n", false
	case 11: // without having said so
		keep = false
	case 12:
		rest, keep = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nevil", false
	case 13:
		head = "HTTP/1.1 100 Continue\r\n\r\n" + head
	}
	text := fmt.Sprintf("%sContent-Length: %d\r\n\r\n%s%s", head, len(body), body, rest)
	switch fault {
	case 14:
		half := len(body) / 2
		text = fmt.Sprintf("%sTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n%x\r\n%s\r\n0\r\n\r\n", head, half, body[:half], len(body)-half, body[half:])
	case 15, 16: // cut short
		io.WriteString(conn, text[:rand.IntN(len(text))])
		return false
	case 17:
		resetConn(conn)
		return false
	case 18, 19:
		for i := 0; i < len(text); {
			n := min(len(text)-i, 1+rand.IntN(40))
			if _, err := io.WriteString(conn, text[i:i+n]); err != nil {
				return false
			}
			i += n
		}
		return keep
	}
	_, err := io.WriteString(conn, text)
	return err == nil && keep
}
