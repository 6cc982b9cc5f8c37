package netpoll

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// hijacked is a connection as fasthttp gives it away.
type hijacked struct{ net.Conn }

func (c hijacked) UnsafeConn() net.Conn { return c.Conn }

// An orderly close is no reset, even with unread data.
func TestReset(t *testing.T) {
	for name, wrapped := range map[string]func(net.Conn) net.Conn{
		"plain":     func(c net.Conn) net.Conn { return c },
		"hijacked":  func(c net.Conn) net.Conn { return hijacked{c} },
		"under TLS": func(c net.Conn) net.Conn { return tls.Server(c, &tls.Config{}) },
	} {
		t.Run(name, func(t *testing.T) {
			client, server := testenv.TCPPair(t)
			c := wrapped(server)
			if WasReset(c) {
				t.Error("it stands")
			}
			io.WriteString(client, "said")
			client.Close()
			server.SetReadDeadline(time.Now().Add(patience))
			if _, err := io.ReadAll(server); err != nil || WasReset(c) {
				t.Errorf("it ended in order, %v", err)
			}

			client, server = testenv.TCPPair(t)
			c = wrapped(server)
			io.WriteString(client, "said")
			client.SetLinger(0)
			client.Close()
			testenv.Until(t, patience, "the reset", func() bool { return WasReset(c) })
			// The error is told once, here to the writer.
			if _, err := io.WriteString(server, "x"); err == nil || !WasReset(c) {
				t.Errorf("it was reset, and a write says %v", err)
			}
			if said, _ := io.ReadAll(server); string(said) != "said" {
				t.Errorf("read %q", said)
			}
		})
	}
	if a, _ := net.Pipe(); WasReset(a) {
		t.Error("a pipe is reset")
	}
}
