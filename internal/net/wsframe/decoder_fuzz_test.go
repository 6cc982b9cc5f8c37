package wsframe

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
)

// heard is what a reader made of a stream: the messages, decompressed, and the
// control frames in their order, and how it ended.
type heard struct {
	events [][]byte // the first byte is the opcode
	end    error    // nil: with the stream, or with a close frame

	at       int  // how many pieces were read
	inPieces bool // there was a message of several frames
	open     bool // the stream ended within a frame or message
}

var errCorrupt = errors.New("not decompressible")

func (h *heard) add(op byte, payload []byte) {
	h.events = append(h.events, append([]byte{op}, payload...))
}

// decodeAll reads a stream in pieces of step bytes with the decoder.
func decodeAll(stream []byte, step, limit int, deflate bool) (h heard) {
	d := Decoder{Limit: limit, Deflate: deflate}
	defer func() { h.open = !d.AtMessageBoundary() }()
	for piece := range slices.Chunk(slices.Clone(stream), step) {
		h.at++
		for len(piece) > 0 {
			var got Message
			got, piece, h.end = d.Next(piece)
			if h.end != nil {
				return h
			}
			h.inPieces = h.inPieces || (d.part != nil && d.part.begun)
			switch {
			case got.Op == 0:
			case got.Deflated:
				err := Inflate(got.Payload, limit, func(p []byte) {
					h.add(got.Op, p)
					if len(p) > limit {
						h.end = ErrTooLarge
					}
				})
				if err != nil {
					h.end = errCorrupt
				}
			case got.Op == OpClose && len(got.Payload) == 1:
				h.add(OpClose, nil) // as the library has it
			default:
				h.add(got.Op, got.Payload)
			}
			if h.end != nil || got.Op == OpClose {
				return h
			}
		}
	}
	return h
}

// readAll reads it with the library.
func readAll(t *testing.T, stream []byte, limit int, deflate bool) (h heard) {
	conn := upgraded(t, stream, deflate)
	conn.SetReadLimit(int64(limit))
	conn.SetPingHandler(func(data string) error { h.add(OpPing, []byte(data)); return nil })
	conn.SetPongHandler(func(data string) error { h.add(OpPong, []byte(data)); return nil })
	conn.SetCloseHandler(func(code int, text string) error {
		var payload []byte
		if code != websocket.CloseNoStatusReceived {
			payload = append(binary.BigEndian.AppendUint16(nil, uint16(code)), text...)
		}
		h.add(OpClose, payload)
		return nil
	})
	for {
		kind, r, err := conn.NextReader()
		if err != nil {
			h.end = endOf(err)
			return h
		}
		body, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
		if err != nil {
			h.end = endOf(err)
			return h
		}
		h.add(byte(kind), body)
		if len(body) > limit {
			h.end = ErrTooLarge
			return h
		}
	}
}

func endOf(err error) error {
	var closed *websocket.CloseError
	switch {
	case errors.Is(err, websocket.ErrReadLimit):
		return ErrTooLarge
	case errors.As(err, &closed), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return nil
	}
	return ErrProtocol
}

// FuzzDecoder reads any stream with the decoder, at once, byte by byte and in
// between, and with the library that reads WebSockets elsewhere: all must hear the
// same.
func FuzzDecoder(f *testing.F) {
	for _, seed := range decoderSeeds() {
		f.Add(seed, byte(3), true)
		f.Add(seed, byte(7), false)
	}
	const limit = 1000
	f.Fuzz(func(t *testing.T, stream []byte, step byte, deflate bool) {
		whole := decodeAll(stream, max(1, len(stream)), limit, deflate)
		for _, n := range []int{1, int(step) + 1} {
			if got := decodeAll(stream, n, limit, deflate); !same(got, whole) {
				t.Fatalf("in pieces of %d: %q %v\nat once: %q %v", n, got.events, got.end, whole.events, whole.end)
			}
		}
		library := readAll(t, stream, limit, deflate)
		switch at := decodeAll(stream, 1, limit, deflate).at; {
		case errors.Is(whole.end, ErrProtocol) && deflate && stream[at-2]&Compressed != 0 && stream[at-2]&0xf != OpText && stream[at-2]&0xf != OpBinary:
			return // the library lets any frame say that it is compressed, RFC 7692 (section 6) only the first of a message
		case len(whole.events) > 0 && bytes.HasPrefix(whole.events[len(whole.events)-1], append([]byte{OpClose}, ClosePayload(BadGateway, "")...)):
			return // the library does not know this code
		case deflate && (whole.open || whole.inPieces):
			// The library decompresses what has come, and finds faults of the
			// compression before those of the frames that follow.
			if whole.end == nil && library.end == nil && len(whole.events) == len(library.events) && !whole.inPieces && !same(whole, library) {
				t.Fatalf("%q\nlibrary: %q", whole.events, library.events)
			}
			return
		case whole.open && whole.end == nil && errors.Is(library.end, ErrTooLarge):
			library.end = nil // it looks at lengths with the top bit before the mask has come
		case errors.Is(whole.end, errCorrupt):
			// The library has many different errors for this.
			library.end = errCorrupt
		}
		if !same(whole, library) {
			t.Fatalf("%q %v\nlibrary: %q %v", whole.events, whole.end, library.events, library.end)
		}
	})
}

// FuzzBetweenMessages checks that Decoder and Follower agree on the message boundaries of any valid stream.
func FuzzBetweenMessages(f *testing.F) {
	for _, seed := range decoderSeeds() {
		f.Add(seed, byte(3))
		f.Add(seed, byte(255))
	}
	f.Fuzz(func(t *testing.T, stream []byte, step byte) {
		d := Decoder{Limit: 1000, Deflate: true}
		var follower Follower
		for piece := range slices.Chunk(stream, int(step)+1) {
			follower.Feed(piece)
			for rest := slices.Clone(piece); len(rest) > 0; {
				var got Message
				var err error
				if got, rest, err = d.Next(rest); err != nil || got.Op == OpClose {
					return
				}
			}
			if follower.AtMessageBoundary() != d.AtMessageBoundary() {
				t.Fatalf("% x: %v by the headers, %v by the messages", stream, follower.AtMessageBoundary(), d.AtMessageBoundary())
			}
		}
	})
}

func same(a, b heard) bool {
	return errors.Is(a.end, b.end) && slices.EqualFunc(a.events, b.events, bytes.Equal)
}

// masked is a client's frame.
func masked(first byte, payload []byte) []byte {
	return AppendMasked(nil, first, 0x04030201, payload)
}

func decoderSeeds() (seeds [][]byte) {
	text, long := []byte(`[{"channel":"/meta/connect"}]`), bytes.Repeat([]byte("a"), 999)
	squeezed := TextFrame(true, long)[2:]
	for _, frames := range [][][]byte{
		{masked(Fin|OpText, text), masked(Fin|OpText, text)},
		{masked(Fin|OpText, long), masked(Fin|OpBinary, nil)},
		{masked(OpText, text[:5]), masked(Fin|OpPing, []byte("ping")), masked(0, nil), masked(Fin, text[5:])},
		{masked(Fin|OpPong, nil), masked(Fin|OpClose, []byte{3, 232, 'b', 'y', 'e'}), text},
		{masked(Fin|OpClose, nil)}, {masked(Fin|OpClose, []byte{3, 237})}, {masked(Fin|OpClose, []byte{3})}, {masked(Fin|OpClose, []byte{3, 246})},
		{masked(Fin|Compressed|OpText, squeezed), masked(Compressed|OpText, squeezed[:3]), masked(Fin, squeezed[3:])},
		{masked(Fin|Compressed|OpText, squeezed[:3])}, {masked(Fin|Compressed|OpText, []byte("\xff\xff"))},
		{masked(Fin|OpText, append(long, "bc"...))}, {masked(OpText, long), masked(Fin, text)},
		{{0x81, 0xff, 0xff}, long}, {{0x81, 0xff, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 'a', 'b', 'c'}},
		{{0x81, 2, '[', ']'}}, {{0xa1, 0x80, 0, 0, 0, 0}}, {{0x89, 0xfe}}, {{0x09, 0x80}}, {{0x83, 0x80}}, {{0x80, 0x80}},
	} {
		seeds = append(seeds, bytes.Join(frames, nil))
	}
	return seeds
}

// BenchmarkDecode is what reading costs, without what is read.
func BenchmarkDecode(b *testing.B) {
	frame := masked(Fin|OpText, make([]byte, 150))
	d := Decoder{Limit: 64 << 10}
	b.SetBytes(int64(len(frame)))
	b.ReportAllocs()
	for b.Loop() {
		if got, _, err := d.Next(frame); err != nil || got.Op != OpText {
			b.Fatal(got, err)
		}
	}
}

// upgraded is the library's connection, on a stream.
func upgraded(t *testing.T, stream []byte, deflate bool) *websocket.Conn {
	upgrader := websocket.Upgrader{EnableCompression: deflate}
	r, err := http.NewRequest("GET", "http://x/", nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
		"Sec-WebSocket-Extensions": "permessage-deflate; server_no_context_takeover; client_no_context_takeover",
	} {
		r.Header.Set(name, value)
	}
	conn, err := upgrader.Upgrade(hijacked{&streamConn{bytes.NewReader(stream)}}, r, nil)
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

type hijacked struct{ conn net.Conn }

func (hijacked) Header() http.Header           { return http.Header{} }
func (hijacked) WriteHeader(int)               {}
func (h hijacked) Write(p []byte) (int, error) { return len(p), nil }
func (h hijacked) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return h.conn, bufio.NewReadWriter(bufio.NewReaderSize(h.conn, 64), bufio.NewWriterSize(h.conn, 64)), nil
}

// streamConn is a connection from which a stream comes, and which takes anything.
type streamConn struct{ *bytes.Reader }

func (streamConn) Write(p []byte) (int, error)       { return len(p), nil }
func (*streamConn) WriteTo(io.Writer) (int64, error) { return 0, errors.ErrUnsupported }
func (streamConn) Close() error                      { return nil }
func (streamConn) LocalAddr() net.Addr               { return nil }
func (streamConn) RemoteAddr() net.Addr              { return nil }
func (streamConn) SetDeadline(time.Time) error       { return nil }
func (streamConn) SetReadDeadline(time.Time) error   { return nil }
func (streamConn) SetWriteDeadline(time.Time) error  { return nil }
