// Package crowdtest provides a scriptable Bayeux server for tests that records what each client has
// received.
package crowdtest

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Server is a Bayeux server with faults: each is a function that a test sets before
// the first client comes.
type Server struct {
	*httptest.Server
	// Advice is sent with each reply to a handshake or connect.
	Advice string
	// Durable makes each reply to a subscribe name position 1. Nothing is kept.
	Durable bool
	// Deliver returns the messages to send in place of a session's nth delivery, counted from 0.
	Deliver func(session string, n int, message string) []string
	// Delay is how long each delivery is kept back.
	Delay time.Duration
	// Refuse answers a message with an error; "" for the usual reply.
	Refuse func(session string, n int, m *bayeux.Message) string
	// Last says after which answer a socket is closed.
	Last func(answer string) bool
	// Header may add to an answer over HTTP.
	Header func(h http.Header)
	// Request is called for each HTTP request.
	Request func(r *http.Request)

	sockets sync.WaitGroup // sockets that are being read

	mu        lock
	sessions  map[string]*session // guarded by mu, like all below
	created   int
	ended     int                 // sessions that said goodbye
	published map[string][]string // messages, by channel
	clients   map[string]*client  // by address
}

// lock is a mutex whose holder may sleep in virtual time, as a fault does. Waiting for a sync.Mutex would stop the clock.
type lock chan struct{}

func (l lock) Lock()   { l <- struct{}{} }
func (l lock) Unlock() { <-l }

type session struct {
	id           string
	client       string // its address
	subscription string
	delivered    int
	messages     map[string]int // by channel
	queue        []string
	wakeup       chan struct{}
	socket       *websocket.Conn // nil over HTTP
	gone         bool
}

// client is one address that has subscribed: what it should have got, and what it has.
type client struct {
	channel string
	from    int // index of the first message it should receive
	got     map[string]bool
}

// New starts a server that does everything right, on the test's network.
func New(t *testing.T) *Server {
	f := &Server{
		mu: make(lock, 1), sessions: map[string]*session{}, published: map[string][]string{}, clients: map[string]*client{},
		Advice:  `{"reconnect":"retry","interval":0,"timeout":200}`,
		Deliver: func(_ string, _ int, m string) []string { return []string{m} },
		Refuse:  func(string, int, *bayeux.Message) string { return "" },
		Last:    func(string) bool { return false },
		Header:  func(http.Header) {},
		Request: func(*http.Request) {},
	}
	f.Server = testenv.Serve(t, f)
	return f
}

func (srv *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	srv.Request(r)
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	if websocket.IsWebSocketUpgrade(r) {
		srv.serveSocket(w, r, host)
		return
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	answer, held := srv.handleMessages(body, host, nil)
	if held != nil {
		select {
		case <-held.wakeup:
		case <-time.After(200 * time.Millisecond):
		case <-r.Context().Done():
			return
		}
		srv.mu.Lock()
		if held.gone {
			answer = []string{unknownSessionReply(&bayeux.Message{Channel: bayeux.MetaConnect, ID: "4"})}
		}
		for _, m := range held.queue {
			srv.recordDeliveryLocked(held, m)
		}
		answer = append(append([]string{}, held.queue...), answer...)
		held.queue = nil
		srv.mu.Unlock()
	}
	srv.Header(w.Header())
	fmt.Fprintf(w, "[%s]", strings.Join(answer, ","))
}

func (srv *Server) serveSocket(w http.ResponseWriter, r *http.Request, host string) {
	up := websocket.Upgrader{}
	srv.sockets.Add(1)
	defer srv.sockets.Done()
	conn, err := up.Upgrade(w, r, nil)
	if err != nil {
		return
	}
	defer conn.Close()
	for {
		_, body, err := conn.ReadMessage()
		if err != nil {
			return
		}
		// A socket's held connect is never answered: no test waits that long.
		answer, held := srv.handleMessages(body, host, conn)
		last := false
		srv.mu.Lock()
		for _, m := range answer {
			if held == nil {
				err = conn.WriteMessage(websocket.TextMessage, []byte("["+m+"]"))
				last = last || srv.Last(m)
			}
		}
		srv.mu.Unlock()
		if err != nil || last {
			return
		}
	}
}

// unknownSessionReply returns the reply for an unknown session.
func unknownSessionReply(m *bayeux.Message) string {
	advice := ""
	if m.Channel == bayeux.MetaConnect {
		advice = `,"advice":{"reconnect":"handshake","interval":0}`
	}
	return fmt.Sprintf(`{"channel":%q,"id":%q,"successful":false,"error":"402::session_unknown"%s}`, m.Channel, m.ID, advice)
}

// handleMessages answers the messages of a request. held is the session whose connect must be held, if any.
func (srv *Server) handleMessages(body []byte, host string, conn *websocket.Conn) (answer []string, held *session) {
	messages, err := bayeux.Parse(body)
	if err != nil {
		return nil, nil
	}
	srv.mu.Lock()
	defer srv.mu.Unlock()
	for i := range messages {
		m := &messages[i]
		s := srv.sessions[m.ClientID]
		if m.Channel == bayeux.MetaHandshake {
			s = &session{id: fmt.Sprintf("s%d", srv.created), client: host, messages: map[string]int{}, wakeup: make(chan struct{}, 1), socket: conn}
			srv.created++
			srv.sessions[s.id] = s
		}
		if s == nil {
			answer = append(answer, unknownSessionReply(m))
			continue
		}
		n := s.messages[m.Channel]
		s.messages[m.Channel]++
		if why := srv.Refuse(s.id, n, m); why != "" {
			answer = append(answer, fmt.Sprintf(`{"channel":%q,"id":%q,"successful":false,"error":%q}`, m.Channel, m.ID, why))
			continue
		}
		more := ""
		switch m.Channel {
		case bayeux.MetaConnect:
			s.socket = conn
			if m.Advice == "" {
				held = s
			}
			fallthrough
		case bayeux.MetaHandshake:
			more = `,"advice":` + srv.Advice
		case bayeux.MetaSubscribe:
			s.subscription = m.Subscription.Text()
			if srv.Durable {
				more = fmt.Sprintf(`,"ext":{%q:{%s:{"position":1}}}`, resume.Ext, m.Subscription)
			}
			if srv.clients[host] == nil {
				srv.clients[host] = &client{channel: s.subscription, from: len(srv.published[s.subscription]), got: map[string]bool{}}
			}
		case bayeux.MetaDisconnect:
			srv.ended++
		default:
			srv.publishLocked(m)
		}
		answer = append(answer, fmt.Sprintf(`{"channel":%q,"id":%q,"clientId":%q,"successful":true%s}`, m.Channel, m.ID, s.id, more))
	}
	if held != nil && len(held.queue) > 0 {
		held.wake()
	}
	return answer, held
}

func (s *session) wake() {
	select {
	case s.wakeup <- struct{}{}:
	default:
	}
}

func (srv *Server) publishLocked(m *bayeux.Message) {
	text := fmt.Sprintf(`{"channel":%q,"data":%s}`, m.Channel, m.Data)
	srv.published[m.Channel] = append(srv.published[m.Channel], text)
	if srv.Delay == 0 {
		srv.deliverLocked(m.Channel, text)
		return
	}
	time.AfterFunc(srv.Delay, func() {
		srv.mu.Lock()
		defer srv.mu.Unlock()
		srv.deliverLocked(m.Channel, text)
	})
}

func (srv *Server) deliverLocked(channel, text string) {
	for _, s := range srv.sessions {
		if s.subscription != channel {
			continue
		}
		n := s.delivered
		s.delivered++
		for _, out := range srv.Deliver(s.id, n, text) {
			if s.socket == nil {
				s.queue = append(s.queue, out)
				s.wake()
			} else if s.socket.WriteMessage(websocket.TextMessage, []byte("["+out+"]")) != nil {
				break
			} else {
				srv.recordDeliveryLocked(s, out)
			}
		}
	}
}

func (srv *Server) recordDeliveryLocked(s *session, message string) {
	if c := srv.clients[s.client]; c != nil {
		c.got[message] = true
	}
}

// Cut breaks the connection of a session over a socket. It may be called by Deliver and Refuse.
func (srv *Server) Cut(session string) { srv.sessions[session].socket.Close() }

// Forget ends the sessions selected by which, as a server restart would: sockets are closed, and polling
// clients are told that their session is unknown. It returns the number of sessions ended.
func (srv *Server) Forget(which func(subscription string, n int) bool) int {
	srv.mu.Lock()
	defer srv.mu.Unlock()
	n, forgotten := 0, 0
	for id, s := range srv.sessions {
		n++
		if !which(s.subscription, n-1) {
			continue
		}
		forgotten++
		s.gone, s.queue = true, nil
		delete(srv.sessions, id)
		if s.socket != nil {
			s.socket.Close()
		}
		s.wake()
	}
	return forgotten
}

// Missed is how many messages have not come to clients that had subscribed before.
func (srv *Server) Missed() int {
	srv.mu.Lock()
	defer srv.mu.Unlock()
	missed := 0
	for _, c := range srv.clients {
		for _, m := range srv.published[c.channel][c.from:] {
			if !c.got[m] {
				missed++
			}
		}
	}
	return missed
}

// Goodbyes returns how many sessions have disconnected. Call it after all clients have gone: it first waits
// until their sockets have been read to the end.
func (srv *Server) Goodbyes() int {
	srv.sockets.Wait()
	srv.mu.Lock()
	defer srv.mu.Unlock()
	return srv.ended
}
