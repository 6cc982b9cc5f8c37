package upstream

import "github.com/halleycomet/halley/balancer/internal/chunk"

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
