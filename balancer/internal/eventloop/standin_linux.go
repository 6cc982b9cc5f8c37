package eventloop

import (
	"time"

	"golang.org/x/sys/unix"
)

// standInTime is how long a slot is kept for a connection that may never return.
const standInTime = time.Second

// standIn keeps the slot of a socket that has left its loop, as long as nothing arrives for it. If the socket returns by then,
// it has missed no event, so its entry in the epoll set can stay as it is. Only the loop's goroutine may use a standIn.
type standIn struct{ Socket }

// newStandIn takes the slot of s. It returns nil if the next handler of s needs to be told of earlier events.
func newStandIn(s *Socket) *standIn {
	if s.untaken != 0 || s.tls != nil || s.dialing {
		return nil
	}
	in := new(standIn)
	in.Socket = Socket{loop: s.loop, handler: in, fd: s.fd}
	in.takeSlotOf(s)
	s.loop.Timeouts(standInTime).Set(&in.Socket)
	return in
}

// Ready implements [Handler].
func (in *standIn) Ready(_ *Socket, e Events) {
	if e != Writable {
		in.unregister()
	}
}

// giveSlotTo reports whether there still was a slot to give. The receiver may be nil.
func (in *standIn) giveSlotTo(s *Socket) bool {
	if in == nil || !in.Open() {
		return false
	}
	s.takeSlotOf(&in.Socket)
	in.unregister()
	s.loop.firstEvents = append(s.loop.firstEvents, unix.EpollEvent{Events: unix.EPOLLOUT, Fd: s.slot, Pad: s.generation})
	return true
}

// dispatchFirstEvents gives the sockets that have returned in this round the Writable that epoll reports for a new entry.
func (l *Loop) dispatchFirstEvents() {
	for i := 0; i < len(l.firstEvents); i++ { //nolint:intrange // A handler may add more.
		l.dispatch(l.firstEvents[i])
	}
	l.firstEvents = l.firstEvents[:0]
}

func (s *Socket) takeSlotOf(former *Socket) {
	s.slot, s.generation, s.pending = former.slot, former.generation, former.pending
	s.loop.slots[s.slot] = s
}
