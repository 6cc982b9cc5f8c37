package storetls

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/net/strictdns"
)

// dialTimeout limits a dial with its greeting and handshake.
const dialTimeout = 2 * time.Second

// maxGreeting limits the first line of a server.
const maxGreeting = 32 << 10

// Dialer dials for a NATS client. It reads the server's greeting, which is never encrypted, and secures the connection
// if the server is Halley's. The client gets the connection to any other server untouched.
type Dialer struct {
	// Context ends a dial early. The NATS client passes none.
	Context context.Context
	// Secrets are the cloud's.
	Secrets []string
}

// Dial connects to a NATS server.
func (d Dialer) Dial(network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(d.Context, dialTimeout)
	defer cancel()
	conn, err := strictdns.Dial(ctx, new(net.Dialer), network, addr)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	greeted, err := d.secureAfterGreeting(directConn{conn})
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return greeted, nil
}

func (d Dialer) secureAfterGreeting(conn net.Conn) (net.Conn, error) {
	in := bufio.NewReaderSize(conn, maxGreeting)
	line, err := in.ReadSlice('\n')
	if err != nil {
		return nil, fmt.Errorf("no greeting from a NATS server: %w", err)
	}
	var info map[string]json.RawMessage
	if text, ok := bytes.CutPrefix(line, []byte("INFO ")); !ok || json.Unmarshal(text, &info) != nil {
		return nil, fmt.Errorf("no NATS server: it greets with %.40q", line)
	}
	if !strings.HasPrefix(string(info["server_name"]), `"`+ServerPrefix) {
		rest, _ := in.Peek(in.Buffered())
		return withPrefix(conn, append(bytes.Clone(line), rest...)), nil
	}
	cfg, err := Config(d.Secrets)
	if err != nil {
		return nil, err
	}
	secure := tls.Client(conn, cfg)
	if err := secure.Handshake(); err != nil {
		return nil, fmt.Errorf("refused; does the store have the same HALLEY_OORT_SECRET? %w", err)
	}
	delete(info, "tls_required") // or the client would begin a second handshake
	text, err := json.Marshal(info)
	return withPrefix(secure, fmt.Appendf(nil, "INFO %s\r\n", text)), err
}

// directConn spares a comet that has few messages the cost of waking the runtime's monitor thread for each.
type directConn struct{ net.Conn }

func (c directConn) Read(p []byte) (int, error) { return netpoll.Read(c.Conn, p) }

func (c directConn) Write(p []byte) (int, error) { return netpoll.Write(c.Conn, p) }

// withPrefix returns a connection from which some bytes are read first.
func withPrefix(conn net.Conn, first []byte) net.Conn {
	return &prefixedConn{conn, io.MultiReader(bytes.NewReader(first), conn)}
}

type prefixedConn struct {
	net.Conn
	in io.Reader
}

func (c *prefixedConn) Read(p []byte) (int, error) { return c.in.Read(p) }
