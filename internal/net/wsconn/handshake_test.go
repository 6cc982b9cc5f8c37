package wsconn

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func request(ctx context.Context, t *testing.T, header http.Header) *http.Request {
	t.Helper()
	req, err := NewRequest(ctx, "ws://user:password@comet.test/cometd?x=1", header)
	if err != nil {
		t.Fatal(err)
	}
	return req
}

const accepted = "HTTP/1.1 101 OK\r\nupgrade: WebSocket\r\nConnection: x, Upgrade\r\nSec-WebSocket-Accept: KEY\r\n\r\n"

// answering returns a connection to a server that sends response in one write. In a synctest bubble, the
// test fails unless the connection is closed.
func answering(response string) net.Conn {
	client, server := net.Pipe()
	go func() {
		if req, err := http.ReadRequest(bufio.NewReader(server)); err == nil {
			io.WriteString(server, strings.Replace(response, "KEY", wsframe.AcceptKey(req.Header.Get(wsframe.HeaderKey)), 1))
			io.Copy(io.Discard, server)
		}
	}()
	return client
}

func TestUpgradeRequest(t *testing.T) {
	header := http.Header{"X-A": {"1", "2"}}
	var first, second strings.Builder
	request(t.Context(), t, header).Write(&first)
	request(t.Context(), t, header).Write(&second)
	got := first.String()
	for _, want := range []string{"GET /cometd?x=1 ", "Host: comet.test", "Sec-WebSocket-Key: ", "Sec-WebSocket-Version: 13", "X-A: 1\r\nX-A: 2"} {
		if strings.Count(got, want) != 1 {
			t.Errorf("want %q once in\n%s", want, got)
		}
	}
	if got == second.String() || strings.Contains(got, "Authorization") {
		t.Errorf("the key is repeated, or the URL's user is sent:\n%s", got)
	}
}

// Frames that arrive with the response are read, and the WebSocket outlives the context.
func TestFramesArriveWithTheResponse(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		conn, _, err := Upgrade(answering(accepted+strings.Repeat("\x81\x05early", 100)), request(ctx, t, nil), small)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		cancel()
		synctest.Wait()
		for range 100 {
			if text, err := read(conn); text != "early" || err != nil {
				t.Fatalf("%q, %v", text, err)
			}
		}
	})
}

func TestResponsesThatOpenNoWebSocket(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		for _, response := range []string{
			"HTTP/1.1 403 Forbidden\r\nContent-Length: 2\r\n\r\nno",
			"HTTP/1.1 200 OK\r\n\r\nwithout an end",
			strings.Replace(accepted, "KEY", "wrong", 1),
			strings.Replace(accepted, ": WebSocket", ": h2c", 1),
			strings.Replace(accepted, ", Upgrade", "", 1),
		} {
			if _, resp, err := Upgrade(answering(response), request(t.Context(), t, nil), small); resp == nil || !errors.Is(err, ErrHandshake) {
				t.Errorf("%q: %v, %v", response, resp, err)
			}
		}
	})
}

// The limit is on the response's header, and not on the frames that follow it.
func TestResponseHeaderIsLimited(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		padded := func(n int) string { return strings.Replace(accepted, "KEY", "KEY\r\nX: "+strings.Repeat("x", n), 1) }
		if _, _, err := Upgrade(answering(padded(maxHeader)), request(t.Context(), t, nil), small); !errors.Is(err, errLongHeader) {
			t.Errorf("%v, want %v", err, errLongHeader)
		}
		conn, _, err := Upgrade(answering(padded(maxHeader-1000)+strings.Repeat("\x81\x05early", 1000)), request(t.Context(), t, nil), small)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for range 1000 {
			if text, err := read(conn); text != "early" || err != nil {
				t.Fatalf("%q, %v", text, err)
			}
		}
	})
}

func TestUpgradeEndsWithItsContext(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		for cancelAfter, want := range map[time.Duration]error{time.Second: context.Canceled, time.Hour: os.ErrDeadlineExceeded} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer time.AfterFunc(cancelAfter, cancel).Stop()
			if _, _, err := Upgrade(answering(""), request(ctx, t, nil), small); !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
		}
	})
}
