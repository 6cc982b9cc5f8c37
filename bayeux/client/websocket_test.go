package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// rawServer returns a client whose server accepts the upgrade with these further header lines, and sends frames in the
// same write. The function returns the bytes that the client has sent, once it has closed. It is for a synctest bubble.
func rawServer(t *testing.T, limit int64, header, frames string) (*Client, func() []byte) {
	t.Helper()
	near, far := net.Pipe()
	sent := make(chan []byte, 1)
	go func() {
		req, err := http.ReadRequest(bufio.NewReader(far))
		if err != nil {
			t.Error(err)
			return
		}
		go fmt.Fprintf(far, "HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n%sSec-WebSocket-Accept: %s\r\n\r\n%s",
			header, wsframe.AcceptKey(req.Header.Get(wsframe.HeaderKey)), frames)
		all, _ := io.ReadAll(far)
		sent <- all
	}()
	cfg := DefaultConfig("ws://comet.test/cometd")
	cfg.Proxy, cfg.MaxMessageSize = nil, limit
	cfg.Dial = func(context.Context, string, string) (net.Conn, error) { return near, nil }
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c, func() []byte { return <-sent }
}

const deflateHeader = "Sec-WebSocket-Extensions: permessage-deflate; server_no_context_takeover; client_no_context_takeover\r\n"

func TestFramesOfTheServer(t *testing.T) {
	t.Parallel()
	const bye = "\x88\x05\x03\xf4bye"
	restart := &CloseError{1012, "bye"}
	batch := func(size int, deflate bool) string {
		const empty = `[{"channel":"/a","data":""}]`
		return string(wsframe.TextFrame(deflate, []byte(strings.Replace(empty, `""`, `"`+strings.Repeat("x", size-len(empty))+`"`, 1))))
	}
	for name, c := range map[string]struct {
		limit    int64
		frames   string
		messages int
		end      error
		told     wsframe.Code
	}{
		"at the limit":            {1000, batch(1000, false) + batch(1000, true) + bye, 2, restart, 1012},
		"announced too large":     {1000, "\x81\x7e\x03\xe9", 0, ErrTooLarge, 1009},
		"too large in fragments":  {3, "\x01\x02[ \x80\x02 ]", 0, ErrTooLarge, 1009},
		"too large when inflated": {1000, batch(1001, true), 0, ErrTooLarge, 1009},
		"more than a handshake":   {math.MaxInt64, batch(maxHandshake+1, false) + bye, 1, restart, 1012},
		"badly compressed":        {1000, "\xc1\x01\xff", 0, nil, 1002},
		"masked":                  {1000, "\x81\x81maska", 0, nil, 1002},
		"bad gateway":             {1000, "\x88\x02\x03\xf6", 0, &CloseError{Code: 1014}, 1002},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				client, sent := rawServer(t, c.limit, deflateHeader, c.frames)
				s, err := client.dialSocket(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				<-s.readerDone
				if n := len(client.inbox.events); n != c.messages || (c.end != nil && !reflect.DeepEqual(s.failure(), c.end)) {
					t.Errorf("%d messages, then %v", n, s.failure())
				}
				if m, _, err := new(wsframe.Decoder).Next(sent()); m.Op != wsframe.OpClose || wsframe.CodeOf(m.Payload) != c.told {
					t.Errorf("the server got %+v, %v", m, err)
				}
			})
		})
	}
}

func TestBatchIsOneUncompressedFrame(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		client, sent := rawServer(t, 1000, deflateHeader, "")
		s, err := client.dialSocket(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		err = s.write(t.Context(), slices.Repeat([]byte{' '}, 32<<10))
		s.fail(ErrClosed)
		if h, _ := wsframe.ParseHeader(sent()); err != nil || h.First != wsframe.Fin|wsframe.OpText || h.Size != 32<<10 {
			t.Errorf("%+v, %v", h, err)
		}
	})
}

func TestHandshakeResponseIsLimited(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		client, _ := rawServer(t, 1000, "X: "+strings.Repeat("x", 2*maxHandshake)+"\r\n", "")
		if _, err := client.dialSocket(t.Context()); !errors.Is(err, errLongHandshake) {
			t.Error(err)
		}
	})
}

func TestCountIsToldInAPong(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		client, sent := rawServer(t, 1000, "", "")
		s, err := client.dialSocket(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		s.sendReceipt(1234)
		s.fail(ErrClosed)
		if m, _, err := new(wsframe.Decoder).Next(sent()); m.Op != wsframe.OpPong || string(m.Payload) != "1234" {
			t.Errorf("the server got %+v, %v", m, err)
		}
	})
}

// resetConn fails each write once it has been reset. It is read slowly, so what has arrived is still unread by then.
type resetConn struct {
	net.Conn
	isReset atomic.Bool
}

func (c *resetConn) Read(p []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return c.Conn.Read(p[:min(len(p), 16)])
}

func (c *resetConn) Write(p []byte) (int, error) {
	if c.isReset.Load() {
		return 0, syscall.ECONNRESET
	}
	return c.Conn.Write(p)
}

func TestFailedWriteLosesNoMessageThatHasArrived(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const messages = 5
		client, _ := rawServer(t, 1000, "", strings.Repeat(string(wsframe.TextFrame(false, []byte(`[{"channel":"/a","data":1}]`))), messages))
		near, _ := client.cfg.Dial(t.Context(), "", "")
		conn, cfg := &resetConn{Conn: near}, client.cfg
		cfg.Dial = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
		client, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		s, err := client.dialSocket(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		conn.isReset.Store(true)
		err = s.write(t.Context(), []byte("[]"))
		<-s.readerDone
		if n := len(client.inbox.events); n != messages || err == nil {
			t.Errorf("got %d of %d messages, and the write's error %v", n, messages, err)
		}
	})
}
