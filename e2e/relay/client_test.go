//go:build e2e

package relay

import (
	"bufio"
	"compress/gzip"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var lastID atomic.Int64

// client plays one exchange on a connection of its own. After an error, its further steps do nothing.
type client struct {
	id     string
	server *server
	conn   net.Conn

	hasSentAll bool
	status     int
	header     http.Header
	body       io.Reader
	received   strings.Builder
	err        error
}

// dial connects to a server or to its balancer. Like a browser, the client does not insist on TLS's close_notify.
func dial(t *testing.T, s *server, addr string, config *tls.Config) *client {
	c := &client{id: fmt.Sprint(lastID.Add(1)), server: s, conn: testenv.Dial(t, addr)}
	if config != nil {
		c.conn = tls.Client(c.conn, config)
	}
	return c
}

// fetch writes the whole request before it reads anything, as browsers do.
func (c *client) fetch(r request) {
	c.send(r)
	c.readHead()
	c.readRest()
}

// followStream lets the application go on only when its last part has arrived. A part that is held back on the way
// therefore stalls the stream, however fast or slow the machine is.
func (c *client) followStream(r request) {
	c.send(r)
	c.readHead()
	for _, part := range parts {
		c.readPart(part)
		c.step(func() error { return c.server.application.Send(c.id) })
	}
	c.readRest()
}

// beginStream reads the first part of a stream, and leaves the application waiting.
func (c *client) beginStream(r request) {
	c.send(r)
	c.readHead()
	c.readPart(parts[0])
}

// abandonUpload writes half of a request, and returns when the application has begun to serve it.
func (c *client) abandonUpload(r request) {
	c.write(r.pieces(c.id)[:uploadPieces/2])
	c.server.await(c.id, receipt{head: r.method() + " " + r.target})
}

func (c *client) step(do func() error) {
	if c.err == nil {
		c.conn.SetDeadline(time.Now().Add(proc.Patience))
		c.err = do()
	}
}

func (c *client) send(r request) {
	c.write(r.pieces(c.id))
	c.hasSentAll = c.err == nil
}

func (c *client) write(pieces []string) {
	for i, piece := range pieces {
		c.step(func() error {
			if i > 0 {
				time.Sleep(uploadPause)
			}
			_, err := io.WriteString(c.conn, piece)
			return err
		})
	}
}

func (c *client) readHead() {
	c.step(func() error {
		head, err := http.ReadResponse(bufio.NewReader(c.conn), nil)
		if err != nil {
			return err
		}
		c.status = head.StatusCode
		c.header = head.Header
		c.body = head.Body
		if c.header.Get("Content-Encoding") == "gzip" {
			c.body, err = gzip.NewReader(head.Body)
		}
		return err
	})
}

func (c *client) readPart(part string) {
	c.step(func() error {
		_, err := io.CopyN(&c.received, c.body, int64(len(part)))
		return err
	})
}

func (c *client) readRest() {
	c.step(func() error {
		_, err := io.Copy(&c.received, c.body)
		return err
	})
}

// finish hangs up, gives the application time to report the expected receipt, and returns what both ends have received.
func (c *client) finish(expected receipt) outcome {
	c.conn.Close()
	return outcome{
		response: response{
			status:   c.status,
			encoding: c.header.Get("Content-Encoding"),
			location: c.header.Get("Location"),
			body:     describe(c.received.String()),
			ending:   c.ending(),
		},
		receipt: c.server.await(c.id, expected),
		header:  c.header,
		err:     c.err,
	}
}

func (c *client) ending() string {
	switch {
	case errors.Is(c.err, os.ErrDeadlineExceeded):
		return stalled
	case !c.hasSentAll:
		return unsent
	case c.err != nil:
		return cut
	default:
		return whole
	}
}
