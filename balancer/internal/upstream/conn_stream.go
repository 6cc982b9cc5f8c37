package upstream

import (
	"errors"
	"io"
	"slices"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/headers"
)

// StreamHandler is an AnswerHandler that can also relay a plain answer in parts. It is aborted if the server is silent for too
// long, or is given up.
type StreamHandler interface {
	AnswerHandler
	// AcceptsStream is AcceptsAnswer for an answer that is long, or in chunks that are still coming.
	AcceptsStream(a Answer, head []byte) bool
	// OnStream is called with the beginning of that answer. The handler gets the rest from [Conn.ReadPart].
	OnStream(a Answer, head []byte, first Part)
	// OnPartReady is called when more of the body may have come.
	OnPartReady()
}

// Part is a part of a body, with the framing that the client is to get. It is valid until the loop reads again.
type Part struct {
	Bytes   []byte
	Content int // This many of the bytes are no framing.
	// IsLast says that the connection is no longer the handler's.
	IsLast bool
	// IsCut says that the body is malformed after these bytes.
	IsCut bool

	before []byte // This directly precedes Bytes in its buffer, and may be overwritten.
}

// WithHead returns the first part behind its head, so that both take one write. If it has to copy the part, it does so into room.
func (p Part) WithHead(head []byte, room *[]byte) Part {
	if at := len(p.before) - len(head); at >= 0 {
		copy(p.before[at:], head)
		p.Bytes = p.before[at : len(p.before)+len(p.Bytes)]
	} else {
		*room = append(append((*room)[:0], head...), p.Bytes...)
		p.Bytes = *room
	}
	return p
}

// stream is how far an event loop has come in a body.
type stream struct {
	left      int // This is headers.Chunked, or how much is to come.
	decoder   chunkDecoder
	isAwaited bool // The server's time is running.
}

// tryStream is tryRelay for an answer that is to be relayed in parts. mayHaveMore says that the read has filled its buffer.
func (c *Conn) tryStream(a Answer, data []byte, mayHaveMore bool) bool {
	h, relaysStreams := c.Client.(StreamHandler)
	if !relaysStreams || c.State == ConnSending || !h.AcceptsStream(a, data[:a.Head]) {
		return false
	}
	c.State, c.buf, c.stream = connStreaming, nil, &stream{left: a.Body}
	c.spoiled = c.spoiled || a.Close
	c.Sock.ClearTimeout()
	c.LimitReceiveBuffer()
	first := c.takePart(data[a.Head:], mayHaveMore)
	if a.Body != headers.Chunked {
		first.before = data[:a.Head]
	}
	h.OnStream(a, data[:a.Head], first)
	return true
}

// ReadPart reads the next part of a stream. The server's time runs only after [eventloop.ErrAgain], since a client may be slow.
func (c *Conn) ReadPart() (Part, error) {
	p := c.loopPool.Scratch.readSpace(smallPartRead)
	n, err := c.Sock.Read(p)
	if errors.Is(err, eventloop.ErrAgain) && !c.stream.isAwaited {
		c.stream.isAwaited = true
		c.loopPool.Loop.Timeouts(c.Pool.limits().Silence).Set(&c.Sock)
	}
	if err != nil {
		return Part{}, err
	}
	c.stream.isAwaited = false
	c.Sock.ClearTimeout()
	return c.takePart(p[:n], n == len(p)), nil
}

// takePart makes a part of the bytes that were read. With the last part, it frees the connection.
func (c *Conn) takePart(data []byte, mayHaveMore bool) Part {
	p := c.loopPool
	part, used := c.stream.next(data, &p.Scratch.Chunks)
	if part.IsLast {
		hasStrayBytes := used < len(data) || (mayHaveMore && !c.Sock.Quiet())
		c.spoiled = c.spoiled || hasStrayBytes
		c.stream = nil
		p.Put(c)
	}
	return part
}

// next returns the part that data brings, and how many of its bytes belong to the body. It frames chunks in room, which it may enlarge.
func (s *stream) next(data []byte, room *[]byte) (part Part, used int) {
	if s.left != headers.Chunked {
		used = min(len(data), s.left)
		s.left -= used
		return Part{Bytes: data[:used], Content: used, IsLast: s.left == 0}, used
	}
	content := slices.Grow((*room)[:0], ChunkHead+len(data)+ChunkTail)[:ChunkHead]
	content, used, err := s.decoder.decode(content, data)
	*room = content
	part = Part{Bytes: FrameChunk(content), Content: len(content) - ChunkHead, IsLast: errors.Is(err, io.EOF)}
	part.IsCut = err != nil && !part.IsLast
	if part.IsLast {
		part.Bytes = AppendLastChunk(part.Bytes, s.decoder.trailers)
	}
	return part, used
}

// Few large reads and writes cost less CPU time than many small ones. But a slow client leaves up to one read in memory, so reads are
// large only while the loop has few such clients.
const (
	largeRead      = 256 << 10
	maxSlowClients = 16
	// smallFirstRead is more than MaxLoopAnswer.
	smallFirstRead = 64 << 10
	smallPartRead  = 32 << 10
)

// Scratch is the space in which one event loop handles the answers of all servers. The zero value is ready.
type Scratch struct {
	// Chunks is for the content of a chunked answer, or of a part of it.
	Chunks []byte
	// SlowClients is how many clients have yet to take a part of their answer. The loop keeps it current.
	SlowClients int

	read []byte
}

// Borrow returns a buffer for that much of a part which a client has yet to take, or nil if the client is to get an exact copy. A
// download can be behind at each part, and would keep the garbage collector busy. But many slow clients must not each hold a large buffer.
func (s *Scratch) Borrow(size int) *[]byte {
	if size <= chunk.Size || s.SlowClients > maxSlowClients {
		return nil
	}
	return largeBuffers.Get().(*[]byte)
}

// GiveBack takes a result of Borrow.
func (s *Scratch) GiveBack(buffer *[]byte) {
	if buffer != nil {
		largeBuffers.Put(buffer)
	}
}

// readSpace returns the buffer for the next read, which has the size small if there are many slow clients.
func (s *Scratch) readSpace(small int) []byte {
	if s.read == nil {
		s.read = make([]byte, largeRead)
	}
	if s.SlowClients > maxSlowClients {
		return s.read[:small]
	}
	return s.read
}
