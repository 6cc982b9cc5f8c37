package balancer

import (
	"net"
	"reflect"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// A program's own handler gets the connection from fasthttp, and may look for any method of a TCP connection.
func TestClientConnHasTheMethodsOfTCP(t *testing.T) {
	t.Parallel()
	for method := range reflect.TypeFor[*net.TCPConn]().Methods() {
		if _, found := reflect.TypeFor[*clientConn]().MethodByName(method.Name); !found {
			t.Errorf("a client's connection lacks the method %s", method.Name)
		}
	}
}

// layeredListener accepts connections that are not plain TCP, as the listener of an embedding program may.
type layeredListener struct{ net.Listener }

func (l layeredListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &struct{ net.Conn }{conn}, nil
}

// Such connections are served too, and each keeps its own login.
func TestListenerWithConnectionsOfItsOwn(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, err := New(quickConfig(), gossipOf(newFakeComet(t, "a", connLogins(discardBody))))
		if err != nil {
			t.Fatal(err)
		}
		r := startOn(t, b, Listener{Listener: layeredListener{testenv.Listen(t)}})
		r.until("ready", b.Ready)
		for _, request := range []string{browserRequest, rawRequest(connectBody("1", "session"))} {
			conn := r.connection()
			wantUser(t, conn, request, "NTLM hello", "")
			wantUser(t, conn, request, "NTLM ann", "ann")
			wantUser(t, r.connection(), request, "", "")
			wantUser(t, conn, request, "", "ann")
		}
	})
}
