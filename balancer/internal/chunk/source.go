package chunk

import (
	"net"
	"syscall"
)

// Source reads a connection and owns no buffer while it waits. One goroutine at a time
// may use it.
type Source struct {
	conn net.Conn
	raw  syscall.RawConn

	// The results of try.
	got   *Chunk
	err   error
	atEOF bool
	try   func(fd uintptr) bool // created once, to avoid allocating a closure per read
}

// NewSource is a source that reads a connection.
func NewSource(conn net.Conn) *Source {
	s := &Source{conn: conn}
	if sc, ok := conn.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			s.raw = raw
		}
	}
	s.try = s.tryRead
	return s
}

// Raw is the socket that is read; nil when the connection is no plain socket.
func (s *Source) Raw() syscall.RawConn { return s.raw }

// AtEOF reports whether the stream ended with the last bytes read.
func (s *Source) AtEOF() bool { return s.atEOF }

// Next waits for bytes. The caller owns the chunk and must free it. The connection's deadlines apply; the
// end of the stream is io.EOF.
func (s *Source) Next() (*Chunk, error) {
	if s.raw == nil || !lazyReads {
		c := Get()
		n, err := s.conn.Read(c.Buf[:])
		if n == 0 {
			c.Free()
			return nil, err
		}
		c.n, s.atEOF = n, err != nil
		return c, nil
	}
	err := s.raw.Read(s.try)
	got := s.got
	if err == nil {
		err = s.err
	}
	s.got, s.err = nil, nil
	return got, err
}
