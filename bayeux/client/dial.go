package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/fasthttp/websocket"
)

const (
	// maxFrame is the size above which a batch is sent in fragments. Oort's batches are not larger.
	maxFrame = 32 << 10
	// maxHandshake limits what is read until the WebSocket is open, in bytes.
	maxHandshake = 1 << 20
)

var errLongHandshake = errors.New("the response to the WebSocket handshake is longer than 1 MiB")

// writeBuffers lends the buffer of a frame, so that an idle WebSocket holds none.
var writeBuffers sync.Pool

// dialError is a WebSocket that did not open.
type dialError struct {
	reached bool // TCP connected
	err     error
}

func (e *dialError) Error() string { return "open WebSocket: " + e.err.Error() }
func (e *dialError) Unwrap() error { return e.err }

// openSocket opens a WebSocket within MaxNetworkDelay. Errors are *dialError.
func (c *Client) openSocket(ctx context.Context) (*websocket.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.MaxNetworkDelay)
	defer cancel()
	dial := c.cfg.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	var tcp *limitedConn // to the server or the proxy
	var stop func() bool
	// The library would wait for the response without a look at the context. So the context's end closes the
	// connection, and that is the only way in which it ends an attempt.
	conn, err := c.upgradeToWebSocket(context.WithoutCancel(ctx), func(_ context.Context, network, address string) (net.Conn, error) {
		nc, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		tcp, stop = &limitedConn{nc, maxHandshake}, context.AfterFunc(ctx, func() { nc.Close() })
		return tcp, nil
	})
	if tcp != nil && !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err == nil {
		tcp.left = math.MaxInt64
		conn.SetReadLimit(c.cfg.MaxMessageSize)
		conn.EnableWriteCompression(false)
		return conn, nil
	}
	if tcp != nil {
		tcp.Close()
		if tcp.left <= 0 {
			err = errLongHandshake // and not what a parser made of the part
		}
	}
	if ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
		err = fmt.Errorf("%w (%w)", ctx.Err(), err)
	}
	return nil, &dialError{reached: tcp != nil, err: err}
}

// upgradeToWebSocket lets the library open the WebSocket. The server's refusal is a *StatusError; a proxy's is not.
func (c *Client) upgradeToWebSocket(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error)) (_ *websocket.Conn, err error) {
	d := websocket.Dialer{
		NetDialContext:  dial,
		TLSClientConfig: c.cfg.cloneTLS(),
		WriteBufferSize: maxFrame,
		WriteBufferPool: &writeBuffers,
	}
	if cfg := d.TLSClientConfig; cfg != nil {
		// A configuration shared with net/http offers HTTP/2, which has no upgrades.
		cfg.NextProtos = slices.DeleteFunc(slices.Clone(cfg.NextProtos), func(p string) bool { return p == "h2" })
	}
	var proxy *url.URL
	if c.cfg.Proxy != nil {
		d.Proxy = func(req *http.Request) (_ *url.URL, err error) {
			proxy, err = c.cfg.Proxy(req)
			return proxy, err
		}
	}
	defer func() {
		if proxy == nil {
			return
		}
		// The library panics if a proxy refuses with a status that has no reason phrase.
		if p := recover(); p != nil {
			err = fmt.Errorf("unreadable refusal (%v)", p)
		}
		if err != nil {
			err = fmt.Errorf("through the proxy %s: %w", proxy.Host, err)
		}
	}()
	conn, resp, err := d.DialContext(ctx, "ws"+strings.TrimPrefix(c.url, "http"), c.requestHeader()) //nolint:bodyclose // it is in memory
	if resp != nil {
		c.jar.SetCookies(c.site, resp.Cookies())
	}
	if resp != nil && resp.StatusCode != http.StatusSwitchingProtocols {
		return nil, statusError(resp)
	}
	return conn, err
}

// cloneTLS returns a copy of the TLS configuration that is in force, or nil for the defaults.
func (c *Config) cloneTLS() *tls.Config {
	if c.GetTLS != nil {
		return c.GetTLS().Clone()
	}
	return c.TLS.Clone()
}

// limitedConn stops reading after a number of bytes, since the library takes a header of any length.
type limitedConn struct {
	net.Conn
	left int64
}

func (c *limitedConn) Read(p []byte) (int, error) {
	if c.left <= 0 {
		return 0, errLongHandshake
	}
	n, err := c.Conn.Read(p)
	c.left -= int64(n)
	return n, err
}

// requestHeader returns Config.Header with the server's cookies, which replace given ones of the same name.
func (c *Client) requestHeader() http.Header {
	header := http.Header{}
	maps.Copy(header, c.cfg.Header)
	kept := c.jar.Cookies(c.site)
	var pairs []string
	for pair := range strings.SplitSeq(strings.Join(header["Cookie"], ";"), ";") {
		pair = strings.TrimSpace(pair)
		replaced := slices.ContainsFunc(kept, func(k *http.Cookie) bool { return strings.HasPrefix(pair, k.Name+"=") })
		if pair != "" && !replaced {
			pairs = append(pairs, pair)
		}
	}
	for _, cookie := range kept {
		pairs = append(pairs, cookie.String())
	}
	if len(pairs) > 0 {
		header.Set("Cookie", strings.Join(pairs, "; "))
	}
	return header
}
