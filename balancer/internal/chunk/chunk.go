// Package chunk reads from connections into pooled buffers, so that an idle connection holds no buffer.
// Most of a balancer's connections are held polls and idle tunnels.
package chunk

import (
	"sync"
	"sync/atomic"
)

// Size is how much is read at once, in bytes.
const Size = 16 << 10

// Chunk is a borrowed buffer, in use only while bytes are on their way.
type Chunk struct {
	Buf [Size]byte
	n   int
}

var pool = sync.Pool{New: func() any { return new(Chunk) }}

// Get borrows a chunk.
func Get() *Chunk { return pool.Get().(*Chunk) }

// Bytes is what was read.
func (c *Chunk) Bytes() []byte { return c.Buf[:c.n] }

// Free gives the chunk back.
func (c *Chunk) Free() { pool.Put(c) }

const (
	largeSize = 128 << 10
	// maxLarge is how many large buffers are in use at most, because a slow transfer keeps its buffer for long.
	maxLarge = 64
)

var (
	largePool  = sync.Pool{New: func() any { return new([largeSize]byte) }}
	largeInUse atomic.Int32
)

// Large is a buffer that is borrowed for a whole long body, and saves system calls.
type Large struct {
	Bytes []byte
	small *Chunk
}

// GetLarge borrows a large buffer, or one of [Size] bytes if too many are in use.
func GetLarge() Large {
	if largeInUse.Add(1) <= maxLarge {
		return Large{Bytes: largePool.Get().(*[largeSize]byte)[:]}
	}
	largeInUse.Add(-1)
	c := Get()
	return Large{Bytes: c.Buf[:], small: c}
}

// Free gives the buffer back.
func (l Large) Free() {
	if l.small != nil {
		l.small.Free()
		return
	}
	largePool.Put((*[largeSize]byte)(l.Bytes))
	largeInUse.Add(-1)
}
