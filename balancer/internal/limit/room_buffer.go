package limit

import (
	"bytes"
	"errors"
	"io"
	"sync"
)

const (
	// SmallBody is the size up to which a body needs no room, so that ordinary requests pass however full the total is.
	SmallBody = 64 << 10
	// PieceSize is the step by which a larger body grows.
	PieceSize = 64 << 10
	// largeBodyHead is how much is read without room of a body that is known to be large. A client that only announces
	// such a body thus takes no room from others.
	largeBodyHead = 16 << 10
	// unknownBodyHead is the first size of the buffer for a body of unknown length.
	unknownBodyHead = 512
)

// The errors of [BodyBuffer.Fill], in addition to those of its source.
var (
	ErrBodyTooLarge = errors.New("body too large")
	ErrNoRoom       = errors.New("no room for the body")
)

// Pieces are reused, because as garbage they would let the heap grow far beyond what is in use.
var pieces = sync.Pool{New: func() any { return new([PieceSize]byte) }}

// BodyBuffer collects one body. Its zero value is ready for use.
type BodyBuffer struct {
	head   []byte // the beginning, which needs no room
	pieces []*[PieceSize]byte
	size   int
}

// Fill reads src to its end. length is the announced length, or negative if there is none. Fill calls mayGrow before each piece, and
// returns ErrNoRoom if that refuses. It returns ErrTooLarge when it has read one byte more than limit. After any error, the
// buffer has all that was read.
func (b *BodyBuffer) Fill(src io.Reader, length int64, limit int, mayGrow func() bool) error {
	b.head = make([]byte, headSize(length))
	space := b.head
	for {
		if left := limit - b.size; left < len(space) {
			space = space[:left+1]
		}
		n, err := src.Read(space)
		b.size += n
		space = space[n:]
		maybeSmall := length <= SmallBody && b.size <= SmallBody
		switch {
		case b.size > limit:
			return ErrBodyTooLarge
		case err == io.EOF:
			return nil
		case err != nil:
			return err //nolint:wrapcheck // The caller knows what the source is.
		case len(space) > 0:
		case maybeSmall:
			grown := make([]byte, min(2*b.size, SmallBody)+1)
			copy(grown, b.head)
			b.head, space = grown, grown[b.size:]
		case mayGrow():
			piece := pieces.Get().(*[PieceSize]byte)
			b.pieces, space = append(b.pieces, piece), piece[:]
		default:
			return ErrNoRoom
		}
	}
}

func headSize(length int64) int64 {
	switch {
	case length < 0:
		return unknownBodyHead
	case length > SmallBody:
		return largeBodyHead
	}
	return length + 1 // The further byte lets a read find the end without growing the buffer.
}

// Len returns how many bytes were read.
func (b *BodyBuffer) Len() int { return b.size }

// Bytes returns what was read. The result stays valid after Free.
func (b *BodyBuffer) Bytes() []byte {
	if len(b.pieces) == 0 {
		return b.head[:b.size]
	}
	parts := append(make([][]byte, 0, 1+len(b.pieces)), b.head)
	left := b.size - len(b.head)
	for _, piece := range b.pieces {
		n := min(left, PieceSize)
		parts = append(parts, piece[:n])
		left -= n
	}
	return bytes.Join(parts, nil) // Unlike make, it does not clear the memory first.
}

// Free empties the buffer, and lets other buffers use its pieces.
func (b *BodyBuffer) Free() {
	for _, piece := range b.pieces {
		pieces.Put(piece)
	}
	*b = BodyBuffer{}
}
