package wsconn

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

// ErrHandshake means that the server's response does not open a WebSocket.
var ErrHandshake = errors.New("bad WebSocket handshake")

// maxHeader limits the header of any response, in bytes.
const maxHeader = 1 << 20

var errLongHeader = errors.New("the header of the response to the WebSocket handshake is longer than 1 MiB")

// NewRequest returns the request for one call of [Upgrade]. header is added to it. No compression is offered.
func NewRequest(ctx context.Context, url string, header http.Header) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, header)
	var nonce [16]byte
	rand.Read(nonce[:])
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", "websocket")
	req.Header[wsframe.HeaderKey] = []string{base64.StdEncoding.EncodeToString(nonce[:])}
	req.Header[wsframe.HeaderVersion] = []string{wsframe.Version}
	return req, nil
}

// Upgrade performs the client's opening handshake (RFC 6455, 4.1) on conn, and closes conn if it fails. req
// comes from [NewRequest]; its context limits the handshake, but not the life of the WebSocket.
//
// The response is returned with [ErrHandshake], too. Its body is not to be read or closed. Redirects are not followed.
func Upgrade(conn net.Conn, req *http.Request, limits Limits) (*Conn, *http.Response, error) {
	ctx := req.Context()
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })
	c := newConn(conn, limits, true)
	resp, err := c.roundTrip(req)
	if err == nil {
		err = checkUpgrade(resp)
	}
	if !stop() && (err == nil || errors.Is(ctx.Err(), context.Canceled)) {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, resp, err
	}
	return c, resp, nil
}

// roundTrip reads the response through the connection's own buffer, so frames that arrive with it stay there.
func (c *Conn) roundTrip(req *http.Request) (*http.Response, error) {
	if err := req.Write(c.conn); err != nil {
		return nil, err
	}
	limited := &io.LimitedReader{R: c.conn, N: maxHeader}
	c.in.Reset(limited)
	resp, err := http.ReadResponse(c.in, req)
	if err != nil && limited.N == 0 {
		return nil, errLongHeader
	}
	limited.N = math.MaxInt64
	return resp, err
}

// checkUpgrade checks the response. An extension does no harm until it is used, and then the decoder refuses the frame.
func checkUpgrade(resp *http.Response) error {
	h := resp.Header
	switch {
	case resp.StatusCode != http.StatusSwitchingProtocols:
		return fmt.Errorf("%w: status %d", ErrHandshake, resp.StatusCode)
	case !wsframe.HasToken(h.Values("Connection"), "upgrade"), !wsframe.HasToken(h.Values("Upgrade"), "websocket"):
		return fmt.Errorf("%w: not an upgrade to WebSocket", ErrHandshake)
	case h.Get(wsframe.HeaderAccept) != wsframe.AcceptKey(resp.Request.Header[wsframe.HeaderKey][0]): //nolint:staticcheck // NewRequest spells it so
		return fmt.Errorf("%w: wrong %s", ErrHandshake, wsframe.HeaderAccept)
	}
	return nil
}
