package upstream

import (
	"bufio"
	"errors"
	"io"
	"strconv"
	"strings"
)

// The limits on a chunk's size line are those of fasthttp, which reads the chunks of requests.
const (
	// maxSizeDigits keeps a size within an int.
	maxSizeDigits = strconv.IntSize/4 - 1
	// maxExtensions limits the extensions of one chunk. It also limits by how much those of a body exceed their allowance.
	maxExtensions = 16 << 10
	// freeExtensions is the allowance of each chunk, in addition to twice its size.
	freeExtensions = 16
)

var (
	errChunk      = errors.New("the response has a malformed chunk")
	errExtensions = errors.New("the response has too many chunk extensions")
)

// ChunkReader reads the content of a chunked body. It returns the content that has arrived before it waits for any further
// framing, because Jetty ends a chunk only when it sends the next. The readers of fasthttp and net/http would wait.
type ChunkReader struct {
	src          *bufio.Reader
	readTrailers func(*bufio.Reader) error

	left         int   // This much of the current chunk's content is unread.
	needsLineEnd bool  // A chunk has begun, so a line end precedes the next size.
	excess       int   // The extensions so far exceed their allowance by this many bytes.
	err          error // Once it is set, every Read returns it.
}

// NewChunkReader returns a reader of the body at the start of src. It calls readTrailers for what follows the last chunk.
func NewChunkReader(src *bufio.Reader, readTrailers func(*bufio.Reader) error) *ChunkReader {
	return &ChunkReader{src: src, readTrailers: readTrailers}
}

// Read returns io.EOF only at the end of a whole body.
func (r *ChunkReader) Read(p []byte) (int, error) {
	if r.err == nil && r.left == 0 {
		r.err = r.beginChunk()
	}
	if r.err != nil {
		return 0, r.err
	}
	n, err := r.src.Read(p[:min(len(p), r.left)])
	r.left -= n
	r.err = withinBody(err)
	return n, r.err
}

// withinBody returns the error of a read after which the body must go on.
func withinBody(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// beginChunk reads the framing up to the next content, or returns io.EOF if the body ends instead.
func (r *ChunkReader) beginChunk() error {
	if r.needsLineEnd {
		if err := r.skipLineEnd(); err != nil {
			return err
		}
	}
	size, err := r.readSize()
	if err != nil {
		return err
	}
	skipped, err := r.skipExtensions()
	if err != nil {
		return err
	}
	r.excess = max(0, r.excess+skipped-freeExtensions-2*size)
	if r.excess > maxExtensions {
		return errExtensions
	}
	if size == 0 {
		if err := r.readTrailers(r.src); err != nil {
			return withinBody(err)
		}
		return io.EOF
	}
	r.left = size
	r.needsLineEnd = true
	return nil
}

// readSize reads a hexadecimal number.
func (r *ChunkReader) readSize() (size int, err error) {
	for digits := range maxSizeDigits + 1 {
		c, err := r.src.ReadByte()
		if err != nil {
			return 0, withinBody(err)
		}
		value := max(strings.IndexByte("0123456789abcdef", c), strings.IndexByte("0123456789ABCDEF", c))
		switch isDigit := value >= 0; {
		case isDigit:
			size = 16*size + value
		case digits == 0:
			return 0, errChunk
		default:
			return size, r.src.UnreadByte()
		}
	}
	return 0, errChunk
}

// skipExtensions skips the rest of a size line, and returns its length without the line end. That rest either begins
// with a semicolon or is blank.
func (r *ChunkReader) skipExtensions() (int, error) {
	hasExtensions := false
	for length := range maxExtensions + 1 {
		c, err := r.src.ReadByte()
		isBlank := c == ' ' || c == '\t'
		switch {
		case err != nil:
			return 0, withinBody(err)
		case c == '\r':
			return length, r.expect('\n')
		case c == ';' && length == 0:
			hasExtensions = true
		case c == '\n', !hasExtensions && !isBlank:
			return 0, errChunk
		}
	}
	return 0, errExtensions
}

func (r *ChunkReader) skipLineEnd() error {
	if err := r.expect('\r'); err != nil {
		return err
	}
	return r.expect('\n')
}

func (r *ChunkReader) expect(want byte) error {
	c, err := r.src.ReadByte()
	if err == nil && c != want {
		return errChunk
	}
	return withinBody(err)
}
