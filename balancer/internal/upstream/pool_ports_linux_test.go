package upstream

import (
	"errors"
	"io"
	"net"
	"net/http"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// answeredWithScarcePorts returns a connection on which a request has been answered, of a pool that has no port to spare and
// keeps no idle connection.
func answeredWithScarcePorts(t *testing.T, open func(*pool) (*Conn, net.Conn)) (w *Conn, server net.Conn) {
	t.Helper()
	testenv.NeedLinux(t, testenv.TCPState)
	p := NewPool(t, func(l *Limits) { l.MaxIdle = 0 })
	p.SetPortRange(1)
	w, server = open(p)
	w.noteWrite(io.WriteString(w.Conn, "?"))
	_, requestErr := server.Read(make([]byte, 1))
	io.WriteString(server, "!")
	_, answerErr := w.Conn.Read(make([]byte, 1))
	if err := errors.Join(requestErr, answerErr); err != nil {
		t.Fatal(err)
	}
	return w, server
}

func TestConnectionWithNothingInFlightSparesScarcePorts(t *testing.T) {
	t.Parallel()
	for name, open := range connectionKinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, server := answeredWithScarcePorts(t, open)
			w.Pool.Put(w)
			if _, err := server.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
				t.Errorf("the connection ended with %v, want a reset", err)
			}
		})
	}
}

// A server may confirm an upload while the balancer's kernel still has the rest of it.
func TestScarcePortsCutNoConfirmedUpload(t *testing.T) {
	t.Parallel()
	const size = 47 << 10
	for name, open := range connectionKinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, server := answeredWithScarcePorts(t, open)
			writes := 0
			inNewLoop(t, w, func(c *Conn) {
				for c.State = ConnWaiting; c.State == ConnWaiting; writes++ { // This ends when the buffers are full.
					c.writeRequest(make([]byte, size))
				}
				c.loopPool.Put(c)
			})
			got, err := io.Copy(io.Discard, server)
			if want := int64(writes-1) * size; got < want {
				t.Errorf("the server has got %d bytes and then %v, want at least %d", got, err, want)
			}
		})
	}
}

func TestRefusedUploadSparesScarcePorts(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*Conn){
		"in the loop":    func(c *Conn) { c.loopPool.Put(c) },
		"in the handler": func(c *Conn) { c.leaveLoop(nil); c.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := NewPool(t, nil)
			p.SetPortRange(100)
			for i, want := range []error{io.EOF, unix.ECONNRESET} {
				w, other := p.Take(true)
				inNewLoop(t, w, func(c *Conn) {
					c.hasBody = true
					c.NoteStatus(http.StatusServiceUnavailable)
					end(c)
				})
				if _, err := other.Read(make([]byte, 1)); !errors.Is(err, want) {
					t.Errorf("connection %d ended with %v, want %v", i, err, want)
				}
			}
		})
	}
}
