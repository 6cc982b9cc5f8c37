package upstream

const (
	// Few large reads and writes cost less CPU time than many small ones. But a slow client leaves up to one read in memory, so
	// reads are large only while the loop holds little for such clients.
	largeRead  = 256 << 10
	smallRead  = 64 << 10
	maxBacklog = 4 << 20
)

// Scratch is the space in which one event loop handles the answers of all servers. The zero value is ready.
type Scratch struct {
	// Chunks is for the content of a chunked answer, or of a part of it.
	Chunks []byte
	// Backlog is how many bytes of their answers the clients have yet to take. The loop keeps it current.
	Backlog int

	read []byte
}

// readSpace returns the buffer for the next read.
func (s *Scratch) readSpace() []byte {
	if s.read == nil {
		s.read = make([]byte, largeRead)
	}
	if s.Backlog > maxBacklog {
		return s.read[:smallRead]
	}
	return s.read
}
