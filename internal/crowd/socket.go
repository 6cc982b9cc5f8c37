package crowd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/fasthttp/websocket"
)

// socket is a WebSocket.
type socket struct {
	conn    *websocket.Conn
	timeout time.Duration
	mu      sync.Mutex // held while a frame is written
}

// UpgradeError is the answer of a server that takes no WebSocket.
type UpgradeError struct {
	Code   int
	Status string // the code and its reason phrase
}

func (e UpgradeError) Error() string { return "the server does not accept WebSockets: " + e.Status }

// writeBuffers are shared: a client writes rarely.
var writeBuffers sync.Pool

// readBuffer fits the common small frames. Larger reads bypass the buffer.
const readBuffer = 256

func (d *Dialer) socket(ctx context.Context, client int, cookies *Jar) (Link, error) {
	given := func() bool { return true }
	dial := func(dialing context.Context, _, _ string) (net.Conn, error) {
		conn, err := d.from(dialing, client)
		if err == nil { // the upgrade obeys only its deadline, not cancellation of ctx
			given = context.AfterFunc(ctx, func() { conn.Close() })
		}
		return conn, err
	}
	wd := websocket.Dialer{
		NetDialContext: dial, NetDialTLSContext: dial, HandshakeTimeout: d.timeout,
		ReadBufferSize: readBuffer, WriteBufferSize: 1024, WriteBufferPool: &writeBuffers,
	}
	u := *d.target
	u.User = nil
	u.Scheme = map[bool]string{true: "wss", false: "ws"}[d.secure()]
	header := http.Header{}
	if d.token != "" {
		header.Set("Authorization", "Bearer "+d.token)
	}
	if origin := d.origin(client); origin != "" {
		header.Set("X-Forwarded-For", origin)
	}
	if pairs := cookies.header(); pairs != "" {
		header.Set("Cookie", pairs)
	}
	conn, answer, err := wd.DialContext(ctx, u.String(), header) //nolint:bodyclose // what is left of a refused upgrade's body is in memory
	given()
	if errors.Is(err, websocket.ErrBadHandshake) && answer != nil {
		if moved := d.redirected(answer.StatusCode, answer.Header.Get("Location")); moved != nil {
			return nil, moved
		}
		return nil, UpgradeError{Code: answer.StatusCode, Status: answer.Status}
	}
	if err != nil {
		return nil, err
	}
	for _, line := range answer.Header.Values("Set-Cookie") {
		cookies.keep(line)
	}
	conn.SetReadLimit(maxAnswer)
	return &socket{conn: conn, timeout: d.timeout}, nil
}

func (s *socket) Send(request []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.conn.SetWriteDeadline(time.Now().Add(s.timeout)); err != nil {
		return err
	}
	return s.conn.WriteMessage(websocket.TextMessage, request)
}

func (s *socket) Receive() (*[]byte, error) {
	_, r, err := s.conn.NextReader()
	if err != nil {
		return nil, closed(err)
	}
	return rest(r)
}

// rest reads the rest of a frame. It is a separate function to keep the stack shallow while waiting for a
// frame.
func rest(r io.Reader) (*[]byte, error) {
	text := Text()
	into := bytes.NewBuffer(*text)
	if _, err := io.Copy(into, r); err != nil {
		return nil, closed(err)
	}
	*text = into.Bytes()
	return text, nil
}

// closed leaves the text of a close frame out of the error, so that closes with the same code are counted
// together.
func closed(err error) error {
	var c *websocket.CloseError
	if errors.As(err, &c) {
		return fmt.Errorf("closed with %d", c.Code)
	}
	return err
}

func (s *socket) Deadline(t time.Time)        { _ = s.conn.SetReadDeadline(t) } // the next read reports a closed connection
func (s *socket) Duplex() bool                { return true }
func (s *socket) Beside(context.Context) Link { return s }
func (s *socket) Close()                      { s.conn.Close() }
