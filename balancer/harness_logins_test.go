package balancer

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// This file has a server whose logins take time, and clients that give up and retry as CometD's do.

const (
	// clientPatience is how long a client waits for a reply, and how long a session lasts without its client.
	clientPatience = 10 * time.Second
	// loginHeader has the factor by which a user's login differs from the usual one. It is 0 for a user who is logged in.
	loginHeader = "X-Login"
	// hangingLogin is the factor for a login that never ends.
	hangingLogin = -1
)

// loginServer finishes each login even if its client has gone.
type loginServer struct {
	running   context.Context
	takes     func() time.Duration
	workers   chan struct{} // nil if it works on all logins in parallel
	onUpgrade bool          // a WebSocket's user is logged in on the upgrade, and not on the handshake
}

func (s *loginServer) logIn(r *http.Request) {
	var factor float64
	fmt.Sscan(r.Header.Get(loginHeader), &factor)
	switch {
	case factor == hangingLogin:
		<-s.running.Done()
	case factor > 0 && s.workers != nil:
		s.workers <- struct{}{}
		defer func() { <-s.workers }()
	}
	sleep.For(s.running, time.Duration(factor*float64(s.takes())))
}

func (s *loginServer) reply(r *http.Request, message []byte, isLoggedIn bool) []byte {
	if !strings.Contains(string(message), "/meta/handshake") {
		return []byte(`[{"id":"1","channel":"/meta/connect","successful":true}]`)
	}
	if !isLoggedIn {
		s.logIn(r)
	}
	return []byte(`[{"id":"1","channel":"/meta/handshake","successful":true,"clientId":"s"}]`)
}

func (s *loginServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !websocket.IsWebSocketUpgrade(r) {
		body, _ := io.ReadAll(r.Body)
		w.Write(s.reply(r, body, false))
		return
	}
	if s.onUpgrade {
		s.logIn(r)
	}
	conn, err := upgrader.Upgrade(w, r, nil)
	if err != nil {
		return
	}
	defer conn.Close()
	for {
		_, message, err := conn.ReadMessage()
		if err != nil {
			return
		}
		conn.WriteMessage(websocket.TextMessage, s.reply(r, message, s.onUpgrade))
	}
}

// loginClient sends each message on a new connection.
type loginClient struct {
	t           *testing.T
	b           *testBalancer
	address     int
	login       float64 // see loginHeader
	usesSockets bool
	cookies     http.CookieJar // may be nil
}

func (c *loginClient) keepCookies() { c.cookies, _ = cookiejar.New(nil) }

// insist sends a message until it is successful, with a pause that grows by a second. It reports false if ctx ends first.
func (c *loginClient) insist(ctx context.Context, message string) bool {
	for pause := time.Second; !strings.Contains(c.ask(ctx, message), `"successful":true`); pause += time.Second {
		if !sleep.For(ctx, pause) {
			return false
		}
	}
	return ctx.Err() == nil
}

// ask returns the reply, or nothing.
func (c *loginClient) ask(ctx context.Context, message string) string {
	ctx, cancel := context.WithTimeout(ctx, clientPatience)
	defer cancel()
	header := http.Header{"X-Forwarded-For": {clientIP(c.address).String()}, loginHeader: {fmt.Sprint(c.login)}}
	if c.usesSockets {
		return c.askOnSocket(ctx, header, message)
	}
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, c.b.url+"/cometd", strings.NewReader(message))
	r.Header = header
	r.Header.Set("Content-Type", "application/json")
	client := http.Client{Transport: testenv.Transport(c.t), Jar: c.cookies}
	defer client.CloseIdleConnections()
	response, err := client.Do(r)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	reply, _ := io.ReadAll(response.Body)
	return string(reply)
}

func (c *loginClient) askOnSocket(ctx context.Context, header http.Header, message string) string {
	dialer := socketDialer(c.t)
	dialer.Jar = c.cookies
	conn, _, err := dialer.DialContext(ctx, "ws://"+c.b.addr+"/cometd", header)
	if err != nil {
		return ""
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	conn.WriteMessage(websocket.TextMessage, []byte(message))
	_, reply, _ := conn.ReadMessage()
	return string(reply)
}
