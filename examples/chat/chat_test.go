package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const patience = time.Minute

// start serves the chat until the end of the test.
func start(t *testing.T) (address string) {
	t.Helper()
	return startIn(t, node.Config{})
}

func startIn(t *testing.T, cloud node.Config) (address string) {
	t.Helper()
	ln := testenv.Listen(t)
	ctx, cancel := context.WithCancel(testenv.Context(t))
	done := make(chan error, 1)
	go func() { done <- serve(ctx, ln, cloud) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	return ln.Addr().String()
}

// person is a client that has joined.
type person struct {
	*client.Client
	t     *testing.T
	heard chan string
	leave func() // in order
	gone  func() // without a word
}

func arrive(t *testing.T, address string, transport client.Transport, name string) *person {
	t.Helper()
	p := &person{t: t, heard: make(chan string, 100)}
	var mu sync.Mutex
	var conns []net.Conn
	vanished := false
	cfg := client.DefaultConfig("http://" + address + "/cometd")
	cfg.Transports = []client.Transport{transport}
	cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		mu.Lock()
		defer mu.Unlock()
		if vanished {
			return nil, net.ErrClosed
		}
		conn, err := testenv.Dialer(t)(ctx, network, address)
		if err == nil {
			conns = append(conns, conn)
		}
		return conn, err
	}
	cfg.OnMessage = func(m *bayeux.Message) { p.heard <- m.Channel + " " + string(m.Data) }
	shaken := make(chan struct{}, 1)
	cfg.OnHandshake = func(client.Reply) { shaken <- struct{}{} }
	var err error
	p.Client, err = client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); p.Run(ctx) }()
	p.leave = sync.OnceFunc(func() { cancel(); <-done })
	p.gone = func() {
		mu.Lock()
		defer mu.Unlock()
		vanished = true
		for _, c := range conns {
			c.Close()
		}
	}
	t.Cleanup(p.leave)
	select {
	case <-shaken:
	case <-time.After(patience):
		t.Fatalf("%s does not come in", name)
	}
	within, stop := context.WithTimeout(ctx, patience)
	defer stop()
	if err := p.Subscribe(within, "/chat/demo", "/members/demo"); err != nil {
		t.Fatal(err)
	}
	p.say("/service/members", `{"room":"demo","user":"`+name+`"}`)
	return p
}

func (p *person) say(channel, data string) {
	p.t.Helper()
	ctx, stop := context.WithTimeout(context.Background(), patience)
	defer stop()
	if err := p.Publish(ctx, channel, bayeux.RawJSON(data)); err != nil {
		p.t.Fatal(err)
	}
}

// hears waits for what must come next.
func (p *person) hears(want ...string) {
	p.t.Helper()
	for _, w := range want {
		select {
		case got := <-p.heard:
			if got != w {
				p.t.Fatalf("heard %s, want %s", got, w)
			}
		case <-time.After(patience):
			p.t.Fatalf("did not hear %s", w)
		}
	}
}

func TestChat(t *testing.T) {
	for _, transport := range []client.Transport{client.WebSocket, client.LongPolling} {
		t.Run(string(transport), func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				address := start(t)
				ann := arrive(t, address, transport, "ann")
				ann.hears(`/members/demo ["ann"]`)
				bob := arrive(t, address, transport, "bob")
				ann.hears(`/members/demo ["ann","bob"]`)
				bob.hears(`/members/demo ["ann","bob"]`)

				ann.say("/chat/demo", `{"user":"eve","chat":"hello"}`) // in her own name
				ann.hears(`/chat/demo {"user":"ann","chat":"hello"}`)
				bob.hears(`/chat/demo {"user":"ann","chat":"hello"}`)

				eve := arrive(t, address, transport, "bob")
				eve.hears(`/service/members {"error":"the name is taken"}`)
				ctx, stop := context.WithTimeout(context.Background(), patience)
				defer stop()
				if err := eve.Publish(ctx, "/chat/demo", `{"chat":"spam"}`); err == nil || !strings.Contains(err.Error(), "404") {
					t.Errorf("a stranger speaks: %v", err)
				}
				if err := eve.Publish(ctx, "/members/demo", `[]`); err == nil || !strings.Contains(err.Error(), "403") {
					t.Errorf("a client lists members: %v", err)
				}

				const psst = `/chat/demo {"user":"bob","chat":"psst","scope":"private"}`
				bob.say("/service/privatechat", `{"room":"demo","peer":"ann","chat":"psst"}`)
				bob.hears(psst)
				ann.hears(psst)
				bob.say("/service/privatechat", `{"room":"demo","peer":"zoe","chat":"psst"}`)
				bob.hears(`/service/privatechat {"error":"nobody here has that name"}`)
				select {
				case got := <-eve.heard:
					t.Errorf("eve hears %s", got)
				default:
				}

				bob.gone()
				ann.hears(`/members/demo ["ann"]`)
				zoe := arrive(t, address, transport, "zoe")
				ann.hears(`/members/demo ["ann","zoe"]`)
				zoe.leave()
				ann.hears(`/members/demo ["ann"]`)

				ann.leave() // The room is empty now, and begins anew.
				synctest.Wait()
				arrive(t, address, transport, "zoe").hears(`/members/demo ["zoe"]`)
			})
		})
	}
}

// hearsAtLast passes over what comes before. A comet may learn of the members of a room in any order.
func (p *person) hearsAtLast(want string) {
	p.t.Helper()
	for testenv.Receive(p.t, patience, want, p.heard) != want {
	}
}

func TestChatOnSeveralComets(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		links := oort.DefaultConfig()
		links.Dial = testenv.Dialer(t)
		first := startIn(t, node.Config{Secret: "of this test", Links: new(links)})
		links.Static = []string{"http://" + first + cometPath}
		second := startIn(t, node.Config{Secret: "of this test", Links: &links})
		ann, bob := arrive(t, first, client.WebSocket, "ann"), arrive(t, second, client.LongPolling, "bob")
		ann.hearsAtLast(`/members/demo ["ann","bob"]`)
		bob.hearsAtLast(`/members/demo ["ann","bob"]`)
		eve := arrive(t, second, client.WebSocket, "ann")
		eve.hears(`/service/members {"error":"the name is taken"}`)

		const psst, hello = `/chat/demo {"user":"ann","chat":"psst","scope":"private"}`, `/chat/demo {"user":"ann","chat":"hello"}`
		ann.say("/service/privatechat", `{"room":"demo","peer":"bob","chat":"psst"}`)
		ann.say("/chat/demo", `{"chat":"hello"}`)
		ann.hears(psst, hello)
		bob.hearsAtLast(psst)
		bob.hears(hello)
		eve.hears(hello)
		bob.leave()
		ann.hears(`/members/demo ["ann"]`)
	})
}

func TestRefusals(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		ann := arrive(t, start(t), client.WebSocket, "ann")
		ann.hears(`/members/demo ["ann"]`)
		for _, c := range []struct{ channel, data, want string }{
			{"/service/members", `{"room":"a/b","user":"ann"}`, "no such room"},
			{"/service/members", `"demo"`, "no such room"},
			{"/service/members", `{"room":"demo"}`, "a name has 1 to 32 characters"},
			{"/service/members", `{"room":"demo","user":"` + strings.Repeat("ä", maxName+1) + `"}`, "a name has 1 to 32 characters"},
			{"/service/privatechat", `{"room":"other","peer":"ann","chat":"psst"}`, "join first"},
		} {
			ann.say(c.channel, c.data)
			ann.hears(c.channel + ` {"error":"` + c.want + `"}`)
		}
	})
}

// The program serves its page, and nothing else, at the address that it prints. The sockets are real.
func TestPage(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	printed, out := io.Pipe()
	done := make(chan error, 1)
	go func() {
		defer out.Close()
		done <- run(ctx, []string{"-listen", "127.0.0.1:0"}, out)
	}()
	defer func() {
		http.DefaultClient.CloseIdleConnections()
		cancel()
		if err := <-done; err != nil {
			t.Errorf("run: %v", err)
		}
	}()
	var url string
	if _, err := fmt.Fscanln(printed, &url); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]int{"": http.StatusOK, "other": http.StatusNotFound} {
		resp, err := http.Get(url + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || resp.StatusCode != want || strings.Contains(string(body), "/meta/handshake") != (want == http.StatusOK) {
			t.Errorf("/%s: %d %s %v", path, resp.StatusCode, body, err)
		}
	}
}

func TestDoesNotStart(t *testing.T) {
	t.Setenv("HALLEY_OORT_SECRET", "")
	for want, args := range map[string][]string{
		"in use": {"-listen", testenv.Listen(t).Addr().String()},
		"Secret": {"-listen", "127.0.0.1:0", "-gossip", "127.0.0.1:0"},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		if err := run(ctx, args, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", args, err, want)
		}
		cancel()
	}
}

// Bytes that a proxy may take for the body of a page request are not answered as a second request.
func TestPageIsOneRequest(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		conn := testenv.Dial(t, start(t))
		conn.SetDeadline(time.Now().Add(patience))
		const behind = "GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
		io.WriteString(conn, "GET / HTTP/1.1\r\nHost: x\r\nContent-Length: 99\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"+behind)
		all, _ := io.ReadAll(conn) // what was left unread may turn its end into a reset
		if n := strings.Count(string(all), "HTTP/1.1 200 "); n != 1 {
			t.Errorf("%d answers", n)
		}
	})
}
