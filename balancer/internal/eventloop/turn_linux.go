package eventloop

import "slices"

// readCost is what a read costs apart from its bytes, so that a turn has few system calls.
const readCost = 1 << 10

// turn is a socket's share of one round of its loop.
type turn struct {
	unread *[]byte // see Socket.PushBack; a pointer, because most sockets never have any
	round  uint32  // the round in which spent was counted
	spent  int32
	due    bool // a Readable event is posted
}

// Spend counts work against the socket's turn: bytes that were inflated, parsed or made because of what was read.
// Read counts the bytes that it reads by itself.
func (s *Socket) Spend(work int) {
	if s.loop == nil {
		return
	}
	if s.turn.round != s.loop.round {
		s.turn.round, s.turn.spent = s.loop.round, 0
	}
	s.turn.spent = min(s.turn.spent+int32(min(work, Turn)), Turn)
}

// yieldIfTurnOver reports whether the socket's turn is over. If so, its handler gets Readable in the next round.
func (s *Socket) yieldIfTurnOver() bool {
	if s.turn.spent < Turn || s.turn.round != s.loop.round {
		return false
	}
	s.postReadable()
	return true
}

// PushBack makes a copy of p the next bytes that Read returns, and schedules a Readable event. It is for what a
// handler has read and could not get through in its turn.
func (s *Socket) PushBack(p []byte) {
	if len(p) > 0 && s.loop != nil {
		unread := slices.Concat(p, s.TakeBack())
		s.turn.unread = &unread
		s.postReadable()
	}
}

// Peek reads ahead until it has n bytes or all that have come, and returns them.
// Read returns them too, but no event reports them again.
func (s *Socket) Peek(n int) (p []byte, err error) {
	p = s.TakeBack()
	if len(p) < n {
		s.turn.spent = 0 // Otherwise the read might not be tried.
		more := make([]byte, n-len(p))
		n, err = s.Read(more)
		p = append(p, more[:n]...)
	}
	if len(p) > 0 {
		s.turn.unread = new(p)
	}
	return p, err
}

// TakeBack removes and returns what was pushed back and not read again. Call it before Release.
func (s *Socket) TakeBack() (p []byte) {
	if s.turn.unread != nil {
		p, s.turn.unread = *s.turn.unread, nil
	}
	return p
}

// readPushedBack implements [Socket.Read] while there are bytes that were pushed back.
func (s *Socket) readPushedBack(p []byte) int {
	unread := s.turn.unread
	n := copy(p, *unread)
	*unread = (*unread)[n:]
	if len(*unread) == 0 {
		s.turn.unread = nil
	}
	s.Spend(readCost + n)
	s.postReadable() // this short read says nothing about the kernel's buffer
	return n
}

// postReadable schedules a Readable event for the handler, unless one is scheduled already.
func (s *Socket) postReadable() {
	if s.turn.due {
		return
	}
	s.turn.due = true
	l, slot, generation := s.loop, s.slot, s.generation
	l.Post(func() {
		if s := l.slots[slot]; s != nil && s.generation == generation {
			s.turn.due = false
			s.handler.Ready(s, Readable)
		}
	})
}
