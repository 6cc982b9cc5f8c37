package wsconn

import (
	"bytes"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var small = Limits{ReadBuffer: 256, MaxMessage: 1000}

func later() time.Time { return time.Now().Add(time.Hour) }

func read(c *Conn) (text string, err error) {
	err = c.Read(func(_ byte, payload []byte) { text = string(payload) })
	return text, err
}

// scripted is a connection with a fixed input. It records what is written.
type scripted struct {
	net.Conn
	in  io.Reader
	out []byte
}

func (s *scripted) Read(p []byte) (int, error)       { return s.in.Read(p) }
func (s *scripted) Write(p []byte) (int, error)      { s.out = append(s.out, p...); return len(p), nil }
func (s *scripted) SetWriteDeadline(time.Time) error { return nil }

// unmasked returns the frames that a client has written, without their masks.
func (s *scripted) unmasked(t *testing.T) string {
	t.Helper()
	var frames []byte
	for d, p := (wsframe.Decoder{}), s.out; len(p) > 0; {
		m, rest, err := d.Next(p)
		if err != nil {
			t.Fatal(err)
		}
		frames, p = wsframe.AppendFrame(frames, wsframe.Fin|m.Op, m.Payload), rest
	}
	return string(frames)
}

func TestReadAndAnswer(t *testing.T) {
	const close1002, close1009 = "\x88\x02\x03\xea", "\x88\x02\x03\xf1"
	full, cut := strings.Repeat("x", 1000), &CloseError{1006}
	for name, c := range map[string]struct {
		in       string
		messages []string
		end      error
		out      string
	}{
		"text, empty, binary":    {"\x81\x01a\x81\x00\x82\x01b", []string{"a", "", "b"}, cut, ""},
		"ping between fragments": {"\x01\x01a\x89\x02hi\x8a\x00\x80\x01b", []string{"ab"}, cut, "\x8a\x02hi"},
		"close":                  {"\x88\x05\x03\xf4bye\x81\x01a", nil, &CloseError{1012}, "\x88\x02\x03\xf4"},
		"close without a code":   {"\x88\x00", nil, &CloseError{1005}, "\x88\x00"},
		"cut in a frame":         {"\x81\x05ab", nil, cut, ""},
		"at the limit":           {"\x81\x7e\x03\xe8" + full + "\x81\x01a", []string{full, "a"}, cut, ""},
		"announced too large":    {"\x81\x7e\x03\xe9", nil, wsframe.ErrTooLarge, close1009},
		"too large in fragments": {"\x01\x7e\x03\xe8" + full + "\x80\x01a", nil, wsframe.ErrTooLarge, close1009},
		"compressed":             {"\xc1\x01\x00", nil, wsframe.ErrProtocol, close1002},
		"masked by the server":   {"\x81\x81maska", nil, wsframe.ErrProtocol, close1002},
		"not a frame":            {"HTTP", nil, wsframe.ErrProtocol, close1002},
	} {
		t.Run(name, func(t *testing.T) {
			inputs := []io.Reader{iotest.OneByteReader(strings.NewReader(c.in)), iotest.DataErrReader(strings.NewReader(c.in))}
			for at := range len(c.in) {
				inputs = append(inputs, io.MultiReader(strings.NewReader(c.in[:at]), strings.NewReader(c.in[at:])))
			}
			for i, in := range inputs {
				peer := &scripted{in: in}
				conn := newConn(peer, small, true)
				var messages []string
				for text, err := read(conn); err == nil; text, err = read(conn) {
					messages = append(messages, text)
				}
				if _, err := read(conn); !errors.Is(err, c.end) && !reflect.DeepEqual(err, c.end) {
					t.Fatalf("input %d: ends with %#v, want %#v", i, err, c.end)
				}
				if out := peer.unmasked(t); out != c.out || !slices.Equal(messages, c.messages) {
					t.Fatalf("input %d: read %q, wrote %q", i, messages, out)
				}
			}
		})
	}
}

// Another implementation echoes messages of all sizes, which several goroutines write at once.
func TestEchoOfAnotherImplementation(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			peer, err := (&websocket.Upgrader{}).Upgrade(w, r, nil)
			if err != nil {
				return
			}
			defer peer.Close()
			for kind, p, err := peer.ReadMessage(); err == nil; kind, p, err = peer.ReadMessage() {
				peer.WriteMessage(kind, p)
			}
		}))
		nc := testenv.Dial(t, server.Listener.Addr().String())
		conn, _, err := Upgrade(nc, request(t.Context(), t, nil), Limits{ReadBuffer: 256, MaxMessage: math.MaxInt64})
		if err != nil {
			t.Fatal(err)
		}
		var writers sync.WaitGroup
		missing := map[string]bool{}
		for _, size := range []int{0, 125, 126, 252, 253, 65535, 65536, maxRead, 3*maxRead + 1} {
			text := strings.Repeat("1234567", size/7+1)[:size]
			missing[text] = true
			writers.Go(func() { conn.Write(wsframe.OpText, []byte(text), later()) })
		}
		for len(missing) > 0 {
			text, err := read(conn)
			if err != nil || !missing[text] {
				t.Fatalf("%d bytes, %v", len(text), err)
			}
			delete(missing, text)
		}
		writers.Wait()
		conn.WriteClose(wsframe.Normal, "done", later())
		if _, err := read(conn); err == nil || err.Error() != "closed with 1000" {
			t.Errorf("the end: %v", err)
		}
	})
}

func TestClientMasksVary(t *testing.T) {
	peer := &scripted{}
	conn := newConn(peer, small, true)
	for range 8 {
		conn.Write(wsframe.OpText, nil, later())
	}
	if bytes.Equal(peer.out, bytes.Repeat(peer.out[:6], 8)) {
		t.Errorf("%x", peer.out)
	}
}

func TestServerWritesNothingAfterItsCloseFrame(t *testing.T) {
	peer := &scripted{in: strings.NewReader("\x89\x80mask" + "\x81\x81\x20\x00\x00\x00A" + "\x88\x80mask")}
	conn := Server(peer, small)
	conn.WriteClose(wsframe.TryLater, "bye", later())
	if text, err := read(conn); text != "a" || err != nil {
		t.Errorf("%q, %v", text, err)
	}
	read(conn)
	if err := conn.Write(wsframe.OpText, nil, later()); !errors.Is(err, ErrCloseSent) || string(peer.out) != "\x88\x05\x03\xf5bye" {
		t.Errorf("%v after %q", err, peer.out)
	}
}

func TestReadAndWriteDeadlines(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		nc, peer := net.Pipe()
		conn := Server(nc, small)
		defer conn.Close()
		write := func() error { return conn.Write(wsframe.OpText, nil, time.Now().Add(time.Second)) }
		timesOut := func(what string, want time.Duration, do func() error) {
			begun := time.Now()
			if err := do(); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(begun) != want {
				t.Errorf("%s: %v after %v", what, err, time.Since(begun))
			}
		}
		go conn.Write(wsframe.OpText, nil, later())
		synctest.Wait()
		timesOut("behind another write", time.Second, write)
		go io.ReadFull(peer, make([]byte, 5)) // two frames and a half
		if err := write(); err != nil {
			t.Errorf("when the peer reads again: %v", err)
		}
		timesOut("half a frame", time.Second, write)
		timesOut("after half a frame", 0, write)
		conn.SetReadDeadline(later())
		timesOut("read", time.Hour, func() error { return conn.Read(nil) })
	})
}
