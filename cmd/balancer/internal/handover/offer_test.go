//go:build unix

package handover

import (
	"net"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// A new process of 0.10.0 asks for the state only if the greeting announces it.
func TestGreetingAnnouncesTheState(t *testing.T) {
	path := testenv.SocketPath(t)
	offering(t, path, 0)
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	p := &Predecessor{line: lineConn{conn: conn.(*net.UnixConn)}}
	defer p.Close()
	if err := p.line.writeHello(hello{Version: version}); err != nil {
		t.Fatal(err)
	}
	if h, err := p.line.readHello(); err != nil || !h.State {
		t.Errorf("got the greeting %+v and the error %v, want one that announces the state", h, err)
	}
}
