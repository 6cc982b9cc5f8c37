package crowd

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/halleycomet/halley/internal/net/wsconn"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// socketLink is a WebSocket.
type socketLink struct {
	conn    *wsconn.Conn
	timeout time.Duration
}

// UpgradeError is the answer of a server that takes no WebSocket.
type UpgradeError struct {
	Code   int
	Status string // the code and its reason phrase
}

func (e UpgradeError) Error() string {
	if IsDenial(e) {
		return "the WebSocket upgrade got " + strings.TrimSpace(e.Status)
	}
	return "the server does not accept WebSockets: " + strings.TrimSpace(e.Status)
}

// readBuffer fits the common small frames. Larger reads bypass the buffer.
const readBuffer = 256

func (d *Dialer) openSocket(ctx context.Context, client int, cookies *Jar) (Link, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	header := d.headerOf(client)
	cookies.AddTo(header)
	request, err := wsconn.NewRequest(ctx, d.target.String(), header)
	if err != nil {
		return nil, err
	}
	request.Host = cmp.Or(header.Get("Host"), request.Host)
	nc, err := d.dialAs(ctx, client)
	if err != nil {
		return nil, err
	}
	limits := wsconn.Limits{ReadBuffer: readBuffer, MaxMessage: maxAnswer}
	conn, answer, err := wsconn.Upgrade(nc, request, limits) //nolint:bodyclose // it ends with the connection
	if answer != nil {
		cookies.storeCookies(answer)
	}
	if errors.Is(err, wsconn.ErrHandshake) {
		if moved := d.redirectError(answer.StatusCode, answer.Header.Get("Location")); moved != nil {
			return nil, moved
		}
		return nil, UpgradeError{Code: answer.StatusCode, Status: answer.Status}
	}
	if err != nil {
		return nil, err
	}
	return &socketLink{conn: conn, timeout: d.timeout}, nil
}

func (s *socketLink) Send(request []byte) error {
	return s.conn.Write(wsframe.OpText, request, time.Now().Add(s.timeout))
}

func (s *socketLink) Receive() (text *[]byte, err error) {
	err = s.conn.Read(func(_ byte, payload []byte) {
		text = NewBuffer()
		*text = append(*text, payload...)
	})
	return text, err
}

func (s *socketLink) SetDeadline(t time.Time)         { _ = s.conn.SetReadDeadline(t) } // the next read reports a closed connection
func (s *socketLink) Duplex() bool                    { return true }
func (s *socketLink) ForSending(context.Context) Link { return s }
func (s *socketLink) Close()                          { s.conn.Close() }
