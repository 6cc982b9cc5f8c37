package eventloop

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
	"golang.org/x/sys/unix"
)

// handshakeTLS returns both ends of an established TLS connection. The client's transport can be wrapped.
func handshakeTLS(t testing.TB, server, client *tls.Config, way func(net.Conn) net.Conn) (c *tls.Conn, s *TLS, under *net.TCPConn) {
	t.Helper()
	a, b := testenv.TCPPair(t)
	var over net.Conn = a
	if way != nil {
		over = way(a)
	}
	c, s = tls.Client(over, client), Server(b, server)
	failed := make(chan error, 1)
	go func() { failed <- c.Handshake() }()
	if err := errors.Join(s.Handshake(), receive(t, failed, "the client's handshake")); err != nil {
		t.Fatal(err)
	}
	return c, s, b
}

// adoptedTLS is adopted, with TLS.
func adoptedTLS(t testing.TB, l *Loop, h Handler) (*tls.Conn, *Socket) {
	t.Helper()
	server, client := tlstest.Configs(t)
	c, sec, under := handshakeTLS(t, server, client, nil)
	return c, secure(t, l, sec, under, h)
}

func secure(t testing.TB, l *Loop, sec *TLS, under *net.TCPConn, h Handler) *Socket {
	t.Helper()
	s := new(Socket)
	do(t, l, func() {
		if err := l.Adopt(s, under, h); err != nil {
			t.Errorf("Adopt: %v", err)
			return
		}
		s.UseTLS(sec)
	})
	return s
}

// collector keeps what it reads, and how it ended.
type collector struct {
	got []byte
	err error
	end chan struct{}
}

func newCollector() *collector { return &collector{end: make(chan struct{})} }

func (c *collector) Ready(s *Socket, e Events) {
	for c.err == nil {
		p := s.Loop().Scratch()
		n, err := s.Read(p)
		c.got = append(c.got, p[:n]...)
		switch {
		case errors.Is(err, ErrAgain):
			return
		case err != nil:
			c.err = err
			close(c.end)
		case n < len(p):
			return // what comes later is told anew
		}
	}
}

// clog writes until the socket takes no more, and returns how much it took. It then shrinks the send
// buffer, so that a late acknowledgement makes no room: only a client that reads does.
func clog(t *testing.T, s *Socket) (sent int) {
	t.Helper()
	var err error
	for message := make([]byte, 1<<20); err == nil; {
		var n int
		n, err = s.Write(message)
		sent += n
	}
	if !errors.Is(err, ErrAgain) {
		t.Error(err)
	}
	if err := unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_SNDBUF, 1); err != nil {
		t.Error(err)
	}
	return sent
}

// buffered leaves text in TLS's own buffer, where epoll cannot see it.
func buffered(t *testing.T, client *tls.Conn, server *TLS, text string) {
	t.Helper()
	if _, err := io.WriteString(client, "-"+text); err != nil {
		t.Fatal(err)
	}
	if _, err := server.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
}

// For a client that does not read, one record is buffered and reading pauses. Once it catches up, the handler gets
// Readable.
func TestTLSKeepsOneRecord(t *testing.T) {
	l, _ := startLoop(t)
	server, config := tlstest.Configs(t)
	client, sec, under := handshakeTLS(t, server, config, nil)
	buffered(t, client, sec, "request")
	readable := make(chan struct{}, 10)
	s := secure(t, l, sec, under, handlerFunc(func(_ *Socket, e Events) {
		if e&Readable != 0 {
			readable <- struct{}{}
		}
	}))
	receive(t, readable, "the event on joining the loop")
	sent := 0
	do(t, l, func() {
		sent = clog(t, s)
		if kept := len(s.tls.transport.unsent); kept == 0 || kept > maxRecord+1024 {
			t.Errorf("%d bytes are kept", kept)
		}
		if n, err := s.Write([]byte("more")); n != 0 || !errors.Is(err, ErrAgain) {
			t.Errorf("took %d bytes more: %v", n, err)
		}
		if n, err := s.Read(l.Scratch()); n != 0 || !errors.Is(err, ErrAgain) {
			t.Errorf("read %d bytes from a client that takes nothing: %v", n, err)
		}
		if s.MadeProgress() {
			t.Error("something has left")
		}
	})
	if _, err := io.ReadFull(client, make([]byte, sent)); err != nil {
		t.Fatal(err)
	}
	receive(t, readable, "the event for what was left unread")
	do(t, l, func() {
		if !s.MadeProgress() || s.MadeProgress() {
			t.Error("it is not told, once, that something has left")
		}
		if n, err := s.Read(l.Scratch()); string(l.Scratch()[:n]) != "request" {
			t.Errorf("read %q: %v", l.Scratch()[:n], err)
		}
	})
}

// What was written comes first, then close_notify, then the end of the TCP stream.
func TestTLSCloseComesLast(t *testing.T) {
	for name, end := range map[string]func(*Socket){
		"close":       (*Socket).Close,
		"close write": func(s *Socket) { _ = s.CloseWrite() },
	} {
		t.Run(name, func(t *testing.T) {
			l, _ := startLoop(t)
			server, config := tlstest.Configs(t)
			client, sec, under := handshakeTLS(t, server, config, tlstest.Strict)
			s := secure(t, l, sec, under, handlerFunc(func(*Socket, Events) {}))
			sent := 0
			do(t, l, func() {
				sent = clog(t, s)
				end(s)
				sec.transport.sock.ClearTimeout() // a busy machine may need more than flushTimeout
			})
			client.SetReadDeadline(time.Now().Add(20 * time.Second))
			if got, err := io.Copy(io.Discard, client); err != nil || got != int64(sent) {
				t.Fatalf("%d of %d bytes came: %v", got, sent, err)
			}
			if n, err := client.NetConn().Read(make([]byte, 1)); !errors.Is(err, tlstest.ErrTruncated) {
				t.Errorf("after close_notify: %d bytes, %v", n, err)
			}
		})
	}
}

// A closed connection whose client takes nothing ends all the same.
func TestTLSPartingIsBounded(t *testing.T) {
	l, _ := startLoop(t)
	closed := false
	_, s := adoptedTLS(t, l, handlerFunc(func(*Socket, Events) {
		if closed {
			t.Error("a closed socket is told")
		}
	}))
	do(t, l, func() {
		clog(t, s)
		slot := s.slot
		s.Close()
		closed = true
		last := l.slots[slot]
		if last == nil || last.timeouts == nil || s.Open() {
			t.Fatal("its late messages were dropped, or have no bound")
		}
		last.handler.Ready(last, Expired)
		if last.Open() {
			t.Error("it goes on")
		}
	})
}

// A connection keeps its state between loops and goroutines.
func TestTLSGoesBackAndForth(t *testing.T) {
	l, _ := startLoop(t)
	server, client := tlstest.Configs(t)
	c, sec, under := handshakeTLS(t, server, client, nil)
	for range 3 {
		// Data that TLS has buffered before the loop takes over is not lost.
		buffered(t, c, sec, "to a loop")
		h := &echo{}
		s := secure(t, l, sec, under, handlerFunc(func(s *Socket, e Events) {
			if e&Readable != 0 { // every new socket is reported as writable
				h.Ready(s, e)
			}
		}))
		c.SetReadDeadline(time.Now().Add(20 * time.Second))
		got := make([]byte, len("to a loop"))
		if _, err := io.ReadFull(c, got); err != nil || string(got) != "to a loop" {
			t.Fatalf("echoed %q: %v", got, err)
		}
		var conn net.Conn
		do(t, l, func() {
			var err error
			if conn, err = s.Release(); err != nil {
				t.Fatal(err)
			}
		})
		under = conn.(*net.TCPConn)
		sec.SetConn(under)
		if _, err := c.Write([]byte("to a goroutine")); err != nil {
			t.Fatal(err)
		}
		got = make([]byte, len("to a goroutine"))
		if _, err := io.ReadFull(sec, got); err != nil || string(got) != "to a goroutine" {
			t.Fatalf("read %q: %v", got, err)
		}
		go func() { _, _ = sec.Write([]byte("answer")) }()
		got = make([]byte, len("answer"))
		if _, err := io.ReadFull(c, got); err != nil || string(got) != "answer" {
			t.Fatalf("answered %q: %v", got, err)
		}
	}
}

// What reads and writes over TLS in a loop allocates no more than package tls does.
func BenchmarkEchoTLS(b *testing.B) {
	l, _ := startLoop(b)
	client, _ := adoptedTLS(b, l, &echo{})
	request := make([]byte, 256)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := client.Write(request); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(client, request); err != nil {
			b.Fatal(err)
		}
	}
}

// recordWriter writes records of TLS 1.3 in the place of a client, one by one, so that a test
// decides what is in each, and in which pieces they come.
type recordWriter struct {
	conn   net.Conn
	secret []byte
	aead   cipher.AEAD
	iv     []byte
	number uint64
}

// Kinds of records (RFC 8446, 5.1).
const (
	kindAlert     = 21
	kindHandshake = 22
	kindData      = 23
)

// keys are those that follow from the secret.
func (w *recordWriter) keys() {
	key, err := hkdf.Expand(sha256.New, w.secret, label("key", 16), 16)
	if err != nil {
		panic(err)
	}
	w.iv, err = hkdf.Expand(sha256.New, w.secret, label("iv", 12), 12)
	if err != nil {
		panic(err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(err)
	}
	w.aead, err = cipher.NewGCM(block)
	if err != nil {
		panic(err)
	}
	w.number = 0
}

// update changes the keys, as a client does after it has said so.
func (w *recordWriter) update() {
	secret, err := hkdf.Expand(sha256.New, w.secret, label("traffic upd", sha256.Size), sha256.Size)
	if err != nil {
		panic(err)
	}
	w.secret = secret
	w.keys()
}

// label is an HkdfLabel without a context (RFC 8446, 7.1).
func label(name string, length int) string {
	name = "tls13 " + name
	return string(binary.BigEndian.AppendUint16(nil, uint16(length))) + string(rune(len(name))) + name + "\x00"
}

// record is the next one.
func (w *recordWriter) record(kind byte, content []byte) []byte {
	content = append(bytes.Clone(content), kind)
	head := binary.BigEndian.AppendUint16([]byte{kindData, 3, 3}, uint16(len(content)+w.aead.Overhead()))
	nonce := bytes.Clone(w.iv)
	for i, b := range binary.BigEndian.AppendUint64(nil, w.number) {
		nonce[len(nonce)-8+i] ^= b
	}
	w.number++
	return w.aead.Seal(head, nonce, content, head)
}

// secrets takes the line of a key log that has the client's.
type secrets struct {
	mu  sync.Mutex
	log strings.Builder
}

func (s *secrets) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(p)
}

// writing is a connection in a loop whose client writes records by hand; what it gets is
// read from c.
func writing(t *testing.T, l *Loop, h Handler) (w *recordWriter, c *tls.Conn, s *Socket) {
	t.Helper()
	server, client := tlstest.Configs(t)
	log := &secrets{}
	client.KeyLogWriter = log
	c, sec, under := handshakeTLS(t, server, client, nil)
	if suite := c.ConnectionState().CipherSuite; suite != tls.TLS_AES_128_GCM_SHA256 {
		t.Skipf("this processor prefers %s", tls.CipherSuiteName(suite))
	}
	w = &recordWriter{conn: c.NetConn()}
	for line := range strings.Lines(log.log.String()) {
		if words := strings.Fields(line); len(words) == 3 && words[0] == "CLIENT_TRAFFIC_SECRET_0" {
			w.secret, _ = hex.DecodeString(words[2])
		}
	}
	if len(w.secret) == 0 {
		t.Fatalf("the key log has no secret:\n%s", &log.log)
	}
	w.keys()
	return w, c, secure(t, l, sec, under, h)
}

// However a request is cut into records, and these into segments, it is read as it is.
func TestTLSReadsRecordsInPieces(t *testing.T) {
	request := []byte("POST /cometd HTTP/1.1\r\nHost: comet\r\nContent-Length: 2\r\n\r\n[]")
	for _, records := range []int{1, 2, len(request)} {
		for _, segments := range []int{1, 2, 1 << 20} {
			t.Run(fmt.Sprintf("%d records in %d segments", records, segments), func(t *testing.T) {
				l, _ := startLoop(t)
				h := newCollector()
				w, _, _ := writing(t, l, h)
				var all []byte
				size := (len(request) + records - 1) / records
				for rest := request; len(rest) > 0; {
					n := min(size, len(rest))
					all = append(all, w.record(kindData, rest[:n])...)
					rest = rest[n:]
				}
				size = max((len(all)+segments-1)/segments, len(all)/100) // not too many
				for rest := all; len(rest) > 0; {
					n := min(size, len(rest))
					if _, err := w.conn.Write(rest[:n]); err != nil {
						t.Fatal(err)
					}
					rest = rest[n:]
					do(t, l, func() {}) // a turn of the loop
				}
				untilGot(t, l, h, request)
			})
		}
	}
}

func untilGot(t *testing.T, l *Loop, h *collector, want []byte) {
	t.Helper()
	for enough := false; !enough; {
		do(t, l, func() {
			if !bytes.HasPrefix(want, h.got) {
				t.Fatalf("read %q, want %q", h.got, want)
			}
			enough = len(h.got) == len(want)
		})
	}
}

// The last message is read, and then the end, also when both came together.
func TestTLSReadsLastMessageBeforeTheEnd(t *testing.T) {
	for _, fin := range []bool{false, true} {
		l, _ := startLoop(t)
		h := newCollector()
		w, _, _ := writing(t, l, h)
		last := append(w.record(kindData, []byte("goodbye")), w.record(kindAlert, []byte{1, 0})...)
		if _, err := w.conn.Write(last); err != nil {
			t.Fatal(err)
		}
		if fin {
			_ = w.conn.(*net.TCPConn).CloseWrite()
		}
		receive(t, h.end, "the end")
		if string(h.got) != "goodbye" || !errors.Is(h.err, io.EOF) {
			t.Errorf("fin %v: read %q, then %v", fin, h.got, h.err)
		}
	}
}

// Half an alert is no end yet.
func TestTLSWaitsForTheRestOfAnAlert(t *testing.T) {
	l, _ := startLoop(t)
	h := newCollector()
	w, _, _ := writing(t, l, h)
	data, alert := w.record(kindData, []byte("data")), w.record(kindAlert, []byte{1, 0})
	if _, err := w.conn.Write(append(data, alert[:7]...)); err != nil {
		t.Fatal(err)
	}
	untilGot(t, l, h, []byte("data"))
	do(t, l, func() {
		if h.err != nil {
			t.Fatalf("it ended: %v", h.err)
		}
	})
	if _, err := w.conn.Write(alert[7:]); err != nil {
		t.Fatal(err)
	}
	receive(t, h.end, "the end")
	if !errors.Is(h.err, io.EOF) {
		t.Errorf("it ended with %v", h.err)
	}
}

// A client may change its keys, and ask the server to do so, in two records.
func TestTLSKeysAreUpdatedInTwoRecords(t *testing.T) {
	l, _ := startLoop(t)
	w, c, _ := writing(t, l, &echo{})
	for i := range 3 {
		update := []byte{24, 0, 0, 1, 1} // KeyUpdate, update_requested
		for _, part := range [][]byte{update[:2], update[2:]} {
			if _, err := w.conn.Write(w.record(kindHandshake, part)); err != nil {
				t.Fatal(err)
			}
			do(t, l, func() {})
		}
		w.update()
		text := fmt.Sprintf("with keys %d", i)
		if _, err := w.conn.Write(w.record(kindData, []byte(text))); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, len(text))
		if _, err := io.ReadFull(c, got); err != nil || string(got) != text {
			t.Fatalf("echoed %q: %v", got, err)
		}
	}
}
