//go:build e2e

package chaos

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// request is what is compared of a message. Only a connect's advice counts, because it decides how long a server holds it.
type request struct {
	channel, session, over, connectionType, advice string
}

// recording is what a recorder knows about one client.
type recording struct {
	firstSession string // It is empty unless the client has subscribed.
	isWaiting    bool
	isBack       bool
	// Real clients send a subscribe and a connect at the same time, so their order is left out.
	requests, subscribes []request
	socketClosed         chan struct{} // It belongs to the client's last WebSocket that carried a message.
}

// recorder is a proxy that records what one subscriber sends after a failover. Until then it holds ordinary connects itself,
// so that the failure never falls between two polls.
type recorder struct {
	url, transport string
	before, after  string          // These are the servers' URLs.
	untilFailure   context.Context // It ends with failOver.
	failOver       func()

	mu      sync.Mutex
	clients map[string]*recording // The key is X-Forwarded-For, which tells the tool's publisher from its subscriber.
}

func newRecorder(t *testing.T, transport, before, after string) *recorder {
	t.Helper()
	r := &recorder{transport: transport, before: before, after: after, clients: map[string]*recording{}}
	r.untilFailure, r.failOver = context.WithCancel(t.Context())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		switch {
		case websocket.IsWebSocketUpgrade(in):
			r.relaySocket(t.Context(), w, in)
		case in.Method == http.MethodPost:
			r.relayPost(t.Context(), w, in)
		default:
			http.Error(w, "EventSource is not offered", http.StatusBadRequest)
		}
	}))
	t.Cleanup(server.Close)
	r.url = server.URL + "/bayeux"
	return r
}

func (r *recorder) hasFailedOver() bool { return r.untilFailure.Err() != nil }

func (r *recorder) server() string {
	if r.hasFailedOver() {
		return r.after
	}
	return r.before
}

// record notes the messages of a request or frame, and reports whether the recorder must hold it. socketClosed is nil over HTTP.
func (r *recorder) record(in *http.Request, text []byte, socketClosed chan struct{}) (mustHold bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.clientLocked(in)
	over := "long-polling"
	if socketClosed != nil {
		over = "websocket"
		s.socketClosed = socketClosed
	}
	messages, _ := bayeux.Parse(text) // The server refuses what cannot be parsed.
	for i := range messages {
		m := &messages[i]
		q := request{channel: m.Channel, session: s.nameOf(m.ClientID), over: over, connectionType: m.ConnectionType}
		if m.Channel == bayeux.MetaConnect {
			q.advice = string(m.Advice)
		}
		isOrdinaryConnect := m.Channel == bayeux.MetaConnect && q.advice == ""
		switch {
		case isOrdinaryConnect && over != r.transport:
			// Faye's client polls until its WebSocket is open, which takes a varying time.
		case !r.hasFailedOver() && m.Channel == bayeux.MetaSubscribe:
			s.firstSession = m.ClientID
		case !r.hasFailedOver():
			mustHold = mustHold || isOrdinaryConnect
			s.isWaiting = s.isWaiting || isOrdinaryConnect
		case m.Channel == bayeux.MetaSubscribe:
			s.subscribes = append(s.subscribes, q)
		case !s.isBack:
			s.requests = append(s.requests, q)
			hasValidSession := r.keepsSessions() || m.ClientID != s.firstSession
			s.isBack = isOrdinaryConnect && hasValidSession
		}
	}
	return mustHold
}

func (r *recorder) keepsSessions() bool { return r.before == r.after }

func (r *recorder) clientLocked(in *http.Request) *recording {
	key := in.Header.Get("X-Forwarded-For")
	if r.clients[key] == nil {
		r.clients[key] = &recording{}
	}
	return r.clients[key]
}

func (s *recording) nameOf(session string) string {
	switch session {
	case "":
		return "none"
	case s.firstSession:
		return "old"
	}
	return "new"
}

// awaitClosedSocket delays a handshake over HTTP until the client has closed its WebSocket. If the reply came sooner, Faye's
// client would write to the closing socket, and have a second failure.
func (r *recorder) awaitClosedSocket(in *http.Request) {
	r.mu.Lock()
	closed := r.clientLocked(in).socketClosed
	r.mu.Unlock()
	if closed != nil {
		<-closed
	}
}

func (r *recorder) relayPost(ctx context.Context, w http.ResponseWriter, in *http.Request) {
	text, err := io.ReadAll(in.Body)
	if err != nil {
		return
	}
	if r.record(in, text, nil) {
		<-r.untilFailure.Done()
		panic(http.ErrAbortHandler)
	}
	if bytes.Contains(text, []byte(bayeux.MetaHandshake)) {
		r.awaitClosedSocket(in)
	}
	out, err := http.NewRequestWithContext(ctx, http.MethodPost, r.server(), bytes.NewReader(text))
	if err != nil {
		panic(err)
	}
	out.Header.Set("Content-Type", "application/json")
	out.Close = true // Node might close an idle connection just when it is reused.
	response, err := http.DefaultClient.Do(out)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer response.Body.Close()
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(response.StatusCode)
	io.Copy(w, response.Body)
}

func (r *recorder) relaySocket(ctx context.Context, w http.ResponseWriter, in *http.Request) {
	if !r.hasFailedOver() {
		ctx = r.untilFailure
	}
	server, response, err := new(websocket.Dialer).DialContext(ctx, "ws"+strings.TrimPrefix(r.server(), "http"), nil)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer response.Body.Close()
	defer server.Close()
	client, err := new(websocket.Upgrader).Upgrade(w, in, nil)
	if err != nil {
		return
	}
	closed := make(chan struct{})
	defer close(closed)
	defer client.Close()
	defer context.AfterFunc(ctx, func() { client.Close() })()
	go func() {
		for {
			kind, text, err := server.ReadMessage()
			if err != nil || client.WriteMessage(kind, text) != nil {
				return
			}
		}
	}()
	for {
		kind, text, err := client.ReadMessage()
		if err != nil {
			io.Copy(io.Discard, client.NetConn()) // The client has finished closing when its connection ends.
			return
		}
		if !r.record(in, text, closed) {
			server.WriteMessage(kind, text) // If the server is dead, failOver closes the client's socket.
		}
	}
}

// await waits until the subscriber's recording meets a condition.
func (r *recorder) await(t *testing.T, what string, isMet func(*recording) bool) {
	t.Helper()
	proc.Until(t, patience, what, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		var all []recording
		for _, s := range r.clients {
			if s.firstSession != "" && isMet(s) {
				return nil
			}
			all = append(all, *s)
		}
		return fmt.Errorf("recorded %+v", all)
	})
}

// requestsUntilBack returns what the subscriber sent from the failover until it was subscribed and polled as usual.
func (r *recorder) requestsUntilBack(t *testing.T, what string) (all []request) {
	t.Helper()
	r.await(t, what, func(s *recording) bool {
		all = slices.Concat(s.requests, s.subscribes)
		isSubscribed := r.keepsSessions() || len(s.subscribes) > 0
		return s.isBack && isSubscribed
	})
	return all
}
