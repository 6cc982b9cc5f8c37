package upstream

import (
	"bufio"
	"errors"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/halleycomet/halley/balancer/internal/headers"
)

const (
	// maxSizeLine limits a chunk's size with its extensions. It also limits by how much all such lines of a body exceed their allowance.
	maxSizeLine = 16 << 10
	// freeSizeLine is the allowance of each chunk, in addition to twice its size.
	freeSizeLine = 32
	// usualDigits is the longest size that every client is trusted to read.
	usualDigits = 6
)

var (
	errChunk      = errors.New("the response has a malformed chunk")
	errExtensions = errors.New("the response has too many chunk extensions")
	errTrailers   = errors.New("the response's trailers are too long")
)

// chunkStep is the part of a chunked body that comes next.
type chunkStep uint8

const (
	inSize chunkStep = iota
	afterSize
	inExtensions
	atSizeLF
	inContent
	atContentCR
	atContentLF
	inTrailers
)

// chunkDecoder removes the framing from a chunked body that arrives in any parts. It yields all content that has arrived, without
// waiting for a chunk's line end, because Jetty sends that only with the next chunk. The zero value is ready.
type chunkDecoder struct {
	step     chunkStep
	left     int    // This is the size as far as it is read, and then how much of the content is to come.
	line     int    // This is the length of the present line so far, without its end.
	excess   int    // The size lines so far exceed their allowance by this many bytes.
	trailers []byte // These are as they came until the body ends, and then the lines that may pass.
	unusual  bool   // The framing has had more than short sizes and CRLF, so a client must not get it as it came.
}

// decode appends the content in src to dst. At the end of the body it returns io.EOF, and used tells where in src that is.
func (d *chunkDecoder) decode(dst, src []byte) (_ []byte, used int, err error) {
	for used < len(src) && err == nil {
		if d.step != inContent {
			err = d.readFraming(src[used])
			used++
			continue
		}
		n := min(d.left, len(src)-used)
		dst = append(dst, src[used:used+n]...)
		used += n
		d.left -= n
		if d.left == 0 {
			d.step = atContentCR
		}
	}
	return dst, used, err
}

func (d *chunkDecoder) readFraming(c byte) error {
	switch {
	case d.step == inTrailers:
		return d.readTrailers(c)
	case d.step < atSizeLF:
		return d.readSizeLine(c)
	case d.step == atSizeLF && c == '\n':
		return d.beginChunk()
	case d.step == atContentCR && c == '\r':
		d.step = atContentLF
	case d.step == atContentLF && c == '\n':
		d.step = inSize
	default:
		return errChunk
	}
	return nil
}

// readSizeLine reads a hexadecimal number, which blanks and extensions may follow.
func (d *chunkDecoder) readSizeLine(c byte) error {
	digit := max(strings.IndexByte("0123456789abcdef", c), strings.IndexByte("0123456789ABCDEF", c))
	mayGrow := d.left <= math.MaxInt>>8
	switch {
	case d.step == inSize && digit >= 0 && mayGrow:
		d.left = 16*d.left + digit
	case d.line == 0, c == '\n':
		return errChunk
	case c == '\r':
		d.step = atSizeLF
		return nil
	case d.step == inExtensions, c == ';':
		d.step = inExtensions
	case c == ' ', c == '\t':
		d.step = afterSize
	default:
		return errChunk
	}
	d.line++
	d.unusual = d.unusual || d.step != inSize || d.line > usualDigits
	if d.line > maxSizeLine {
		return errExtensions
	}
	return nil
}

func (d *chunkDecoder) beginChunk() error {
	d.excess = max(0, d.excess+d.line-freeSizeLine-2*d.left)
	if d.excess > maxSizeLine {
		return errExtensions
	}
	d.line = 0
	d.step = inContent
	if d.left == 0 {
		d.step = inTrailers
	}
	return nil
}

// readTrailers collects the trailers up to the empty line, and then reads them like the headers of a response.
func (d *chunkDecoder) readTrailers(c byte) error {
	switch {
	case c == '\n' && d.line == 0:
		return d.endTrailers()
	case c == '\n':
		d.line = 0
	case c != '\r':
		d.line++
	}
	if d.trailers = append(d.trailers, c); len(d.trailers) > MaxHead {
		return errTrailers
	}
	return nil
}

func (d *chunkDecoder) endTrailers() error {
	d.unusual = d.unusual || string(d.trailers) != "\r"
	lines := headParser{rest: append(d.trailers, '\n')}
	d.trailers = nil
	for {
		switch name, value, err := lines.nextHeader(); {
		case err != nil:
			return errLine
		case len(name) == 0:
			return io.EOF
		case headers.MayBeTrailer(name):
			d.trailers = appendHeader(d.trailers, name, value)
		}
	}
}

// ChunkReader reads the content of a chunked body. It waits only if none has arrived.
type ChunkReader struct {
	src     *bufio.Reader
	decoder chunkDecoder
	err     error // Once it is set, every Read returns it.
}

// NewChunkReader returns a reader of the body at the start of src.
func NewChunkReader(src *bufio.Reader) *ChunkReader { return &ChunkReader{src: src} }

// Await waits until more of the body has arrived, or Read would fail. So the caller needs no buffer meanwhile.
func (r *ChunkReader) Await() {
	if r.err != nil {
		return
	}
	if _, r.err = r.src.Peek(1); errors.Is(r.err, io.EOF) {
		r.err = io.ErrUnexpectedEOF
	}
}

// Read returns io.EOF only at the end of a whole body, and together with the last content if both have arrived.
func (r *ChunkReader) Read(p []byte) (int, error) {
	content := p[:0]
	for len(content) == 0 && len(p) > 0 && r.err == nil {
		if r.Await(); r.err != nil {
			break
		}
		arrived, _ := r.src.Peek(min(r.src.Buffered(), len(p))) // These bytes are in the buffer, so neither call fails.
		var used int
		content, used, r.err = r.decoder.decode(content, arrived)
		_, _ = r.src.Discard(used)
	}
	return len(content), r.err
}

// Trailers returns the lines of the trailers that may be passed on, once Read has returned io.EOF.
func (r *ChunkReader) Trailers() []byte { return r.decoder.trailers }

// A chunk is framed where its content lies, so that it takes one write and no copy.
const (
	// ChunkHead is the room that FrameChunk needs before the content.
	ChunkHead = len("ffffffff\r\n")
	// ChunkTail is the room behind the content that is enough to end the chunk, and a body without trailers.
	ChunkTail = len("\r\n0\r\n\r\n")
)

const lineEnd = "\r\n"

// FrameChunk makes a chunk of the content in p[ChunkHead:]. Without content it returns nothing, because an empty chunk would end the body.
func FrameChunk(p []byte) []byte {
	if len(p) == ChunkHead {
		return p[:0]
	}
	var room [ChunkHead]byte
	size := append(strconv.AppendInt(room[:0], int64(len(p)-ChunkHead), 16), lineEnd...)
	p = p[ChunkHead-len(size):]
	copy(p, size)
	return append(p, lineEnd...)
}

// AppendLastChunk ends a chunked body.
func AppendLastChunk(p, trailers []byte) []byte {
	return append(append(append(p, "0\r\n"...), trailers...), lineEnd...)
}
