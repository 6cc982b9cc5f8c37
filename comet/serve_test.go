package comet

import (
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
)

// Clients that stand still in the middle of a request, or before their first one, do not make
// the end a failure.
func TestEndWithUnfinishedRequests(t *testing.T) {
	t.Parallel()
	brief := func(c *Config) { c.ShutdownTimeout = 100 * time.Millisecond }
	for name, start := range map[string]func(*testing.T) *fixture{
		"plain": func(t *testing.T) *fixture { return startTCP(t, brief) },
		"TLS":   func(t *testing.T) *fixture { return startTLS(t, brief).fixture },
	} {
		for _, sent := range []string{"", "POST /comet", "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n[", "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n[]POST"} {
			t.Run(name+" "+sent, func(t *testing.T) {
				f := start(t)
				for range 5 {
					conn, err := f.dial()
					if err != nil {
						t.Fatal(err)
					}
					defer conn.Close()
					if _, err := io.WriteString(conn, sent); err != nil {
						t.Fatal(err)
					}
				}
				f.post("", `[]`) // those before it have been accepted
				f.stop()         // fails the test when Serve returns an error
			})
		}
	}
}

// A request that has begun when the comet is told to end is still answered.
func TestEndWaitsForRequests(t *testing.T) {
	t.Parallel()
	f := startTCP(t, nil)
	conn, r := f.raw()
	io.WriteString(conn, "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n[")
	f.post("", `[]`) // the one before it has been accepted
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		f.stop()
	}()
	eventually(t, "no more to be accepted", func() bool {
		late, err := f.dial()
		if err == nil {
			late.Close()
		}
		return err != nil
	})
	io.WriteString(conn, "]")
	if text, _ := hear(t, r); !strings.HasPrefix(text, "HTTP/1.1 ") {
		t.Errorf("answered %q", text)
	}
	<-ended
}

// Only connections that are still served are kept, and who looked at their states before
// still does.
func TestOpenConnections(t *testing.T) {
	var seen []fasthttp.ConnState
	server := &fasthttp.Server{ConnState: func(_ net.Conn, state fasthttp.ConnState) { seen = append(seen, state) }}
	open := openOf(server)
	for _, last := range []fasthttp.ConnState{fasthttp.StateClosed, fasthttp.StateHijacked} {
		conn, _ := net.Pipe()
		seen = nil
		states := []fasthttp.ConnState{fasthttp.StateNew, fasthttp.StateActive, fasthttp.StateIdle, last}
		for _, state := range states {
			server.ConnState(conn, state)
			if kept := len(open.all) == 1; kept != (state != last) {
				t.Errorf("%v: kept %v", state, kept)
			}
		}
		if !slices.Equal(seen, states) {
			t.Errorf("told %v of %v", seen, states)
		}
	}
}
