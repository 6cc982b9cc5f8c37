package balancer

import (
	"net"
	"reflect"
	"testing"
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
