//go:build unix

package tcpinfo

import (
	"net"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestQuiet(t *testing.T) {
	for name, then := range map[string]func(*net.TCPConn) error{
		"closed":      func(c *net.TCPConn) error { return c.Close() },
		"half closed": func(c *net.TCPConn) error { return c.CloseWrite() },
		"reset": func(c *net.TCPConn) error {
			_ = c.SetLinger(0)
			return c.Close()
		},
		"stray bytes": func(c *net.TCPConn) error {
			_, err := c.Write([]byte("x"))
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			conn, peer := testenv.TCPPair(t)
			raw, err := conn.SyscallConn()
			if err != nil {
				t.Fatal(err)
			}
			if !IsOpenAndIdle(raw) {
				t.Fatal("not quiet at first")
			}
			if err := then(peer); err != nil {
				t.Fatal(err)
			}
			testenv.Until(t, time.Minute, "the end of the quiet", func() bool { return !IsOpenAndIdle(raw) })
		})
	}
}
