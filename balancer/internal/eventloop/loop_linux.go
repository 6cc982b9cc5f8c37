package eventloop

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Loop serves sockets in one goroutine. Handling events takes no locks, and each socket is registered
// with epoll only once. The Go runtime's poller watches the loop's epoll set, so the goroutine ties up
// no thread and is scheduled like any other.
//
// Except for Post, a loop and its sockets may be used only in the loop's goroutine: in a Handler or a
// posted call.
type Loop struct {
	posts postQueue

	// owned by run
	file       *os.File  // the epoll set
	epoll      int       // its descriptor
	waker      int       // eventfd
	slots      []*Socket // nil: free
	free       []int32   // indexes of free slots
	generation int32     // numbers the sockets, to detect stale events for a reused slot
	round      uint32    // counts the batches of events; a socket has one turn in each
	scratch    []byte
	began      time.Time
	now        time.Time

	timeouts []*Timeouts
	alarmAt  time.Duration // when run wakes by itself; 0: no alarm
	overdue  int           // events dispatched while a due alarm is put off; 0: none is put off

	firstEvents []unix.EpollEvent // see dispatchFirstEvents
	reserve     fdReserve
}

const scratchSize = 64 << 10

// wakerSlot is the slot of the waker in events.
const wakerSlot = -1

// maxEvents is how many events are fetched at a time. maxBusy is how long a busy loop runs before it yields
// to other goroutines.
const (
	maxEvents = 256
	maxBusy   = time.Millisecond
)

func newLoop() *Loop { return &Loop{waker: -1} }

func (l *Loop) open() (err error) {
	l.file, err = newEpoll()
	if err != nil {
		return err
	}
	raw, err := l.file.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { l.epoll = int(fd) })
	}
	if err != nil {
		return err
	}
	l.waker, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return fmt.Errorf("eventfd: %w", err)
	}
	ev := unix.EpollEvent{Events: unix.EPOLLIN | edgeTriggered, Fd: wakerSlot}
	if err := unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, l.waker, &ev); err != nil {
		return fmt.Errorf("epoll: %w", err)
	}
	l.reserve.fill()
	l.scratch = make([]byte, scratchSize)
	l.began = time.Now()
	l.now = l.began
	return nil
}

func (l *Loop) run(ctx context.Context, started func()) error {
	defer l.shutDown()
	if err := l.open(); err != nil {
		started()
		return fmt.Errorf("eventloop: %w", err)
	}
	l.posts.mu.Lock()
	l.posts.open = true
	l.posts.mu.Unlock()
	started()
	stop := context.AfterFunc(ctx, func() { l.Post(func() {}) })
	defer stop()
	raw, err := l.file.SyscallConn()
	if err != nil {
		return fmt.Errorf("eventloop: %w", err)
	}

	events := make([]unix.EpollEvent, maxEvents)
	n, yield := 0, false
	var failed error
	since := l.now // when other goroutines last had a chance to run
	wait := func(fd uintptr) bool {
		if yield {
			yield = false
			l.wake() // the event with which the runtime resumes the loop
			return false
		}
		n, failed = pollReadyEvents(int(fd), events)
		if n == 0 {
			since = time.Time{}
		}
		return n > 0 || failed != nil || l.overdue > 0
	}
	for ctx.Err() == nil {
		if since.IsZero() {
			since = l.now
		} else if l.now.Sub(since) > maxBusy {
			yield, since = true, time.Time{}
		}
		err := raw.Read(wait)
		l.now = time.Now()
		l.round++
		late := errors.Is(err, os.ErrDeadlineExceeded)
		switch {
		case late:
			n, failed = pollReadyEvents(l.epoll, events)
		case err != nil:
			return fmt.Errorf("eventloop: %w", err)
		}
		if failed != nil {
			return fmt.Errorf("eventloop: epoll: %w", failed)
		}
		l.posts.isDue.Store(true)
		l.markPending(events[:n])
		for _, e := range events[:n] {
			l.dispatch(e)
		}
		l.posts.run()
		if l.alarmAt > 0 && l.now.Sub(l.began) >= l.alarmAt && !l.hasEarlierEvents(n) {
			l.alarmAt = 0
			if next, some := l.expireTimeouts(); some {
				l.setAlarm(next)
			}
		}
		l.dispatchFirstEvents()
		if late && (l.alarmAt == 0 || l.overdue > 0) {
			_ = l.file.SetReadDeadline(time.Time{}) // cannot fail: the file is open
		}
	}
	return nil
}

// hasEarlierEvents is called when a deadline has passed and n events were dispatched. It reports whether
// earlier events may still be queued. A loop that was paused sees an answer and its deadline at the
// same moment, and the answer must win. The kernel reports events in order, so after one event per
// socket no earlier ones remain.
func (l *Loop) hasEarlierEvents(n int) bool {
	l.overdue += n
	if n < maxEvents || l.overdue > len(l.slots) {
		l.overdue = 0
	}
	return l.overdue > 0
}

// markPending marks the readable sockets of a batch, so that handlers called earlier in the batch can
// check Socket.Pending.
func (l *Loop) markPending(events []unix.EpollEvent) {
	for _, e := range events {
		if e.Fd == wakerSlot || e.Events&^unix.EPOLLOUT == 0 {
			continue
		}
		if s := l.slots[e.Fd]; s != nil && s.generation == e.Pad {
			s.pending = true
		}
	}
}

// dispatch passes an event to its socket's handler.
func (l *Loop) dispatch(e unix.EpollEvent) {
	if e.Fd == wakerSlot {
		return // the waker is edge-triggered and need not be read
	}
	s := l.slots[e.Fd]
	if s == nil || s.generation != e.Pad {
		return // stale event for a closed socket
	}
	s.pending = false
	if s.dialing {
		if e.Events&(unix.EPOLLOUT|unix.EPOLLERR|unix.EPOLLHUP) == 0 {
			return
		}
		s.dialing = false
		if e.Events&(unix.EPOLLERR|unix.EPOLLHUP) != 0 {
			s.failure = socketError(s.fd)
		}
		if s.failure != 0 {
			s.handler.Ready(s, Hangup)
			return
		}
	}
	told := eventsOf(e.Events)
	s.untaken |= told &^ Writable
	if s.tls != nil {
		told = s.tls.transport.translateEvents(told)
		if told == 0 {
			return
		}
	}
	s.handler.Ready(s, told)
}

// setAlarm sets the alarm to l.began + at, unless an earlier alarm is set.
func (l *Loop) setAlarm(at time.Duration) {
	if l.alarmAt > 0 && l.alarmAt <= at {
		return
	}
	l.alarmAt = max(at, 1)
	_ = l.file.SetReadDeadline(l.began.Add(at)) // cannot fail: the file is open
}

// wake is called by run, or with posts.mu held while posts.open is true.
func (l *Loop) wake() { rawWake(l.waker) }

// shutDown notifies the remaining handlers and closes everything.
func (l *Loop) shutDown() {
	l.posts.run()
	l.endSockets()
	for {
		l.posts.mu.Lock()
		if len(l.posts.calls) == 0 {
			l.posts.open = false
			l.posts.mu.Unlock()
			break
		}
		l.posts.mu.Unlock()
		l.posts.run()
	}
	l.endSockets() // The last calls may have adopted some.
	if l.waker >= 0 {
		unix.Close(l.waker) // wake is no longer called
	}
	if l.file != nil {
		l.file.Close()
	}
	l.reserve.close()
}

func (l *Loop) endSockets() {
	for slot, s := range l.slots {
		if s == nil {
			continue
		}
		s.handler.Ready(s, Hangup|Ended)
		s.Close()
		if last := l.slots[slot]; last != nil { // a closed TLS socket that is still flushing
			last.closeTCP()
		}
	}
}

// register gives a socket a slot and has epoll report its events there. operation adds or modifies its entry.
func (l *Loop) register(s *Socket, operation int) error {
	if n := len(l.free); n > 0 {
		s.slot, l.free = l.free[n-1], l.free[:n-1]
	} else {
		s.slot = int32(len(l.slots))
		l.slots = append(l.slots, nil)
	}
	l.generation++
	s.generation = l.generation
	ev := unix.EpollEvent{
		Events: unix.EPOLLIN | unix.EPOLLOUT | unix.EPOLLRDHUP | edgeTriggered,
		Fd:     s.slot, Pad: s.generation,
	}
	if err := unix.EpollCtl(l.epoll, operation, s.fd, &ev); err != nil {
		l.free = append(l.free, s.slot)
		return fmt.Errorf("epoll: %w", err)
	}
	l.slots[s.slot] = s
	return nil
}

// unwatch removes a descriptor from the epoll set, unless the loop has ended. Any goroutine may call it.
func (l *Loop) unwatch(fd int) {
	if raw, err := l.file.SyscallConn(); err == nil {
		_ = raw.Control(func(epoll uintptr) { _ = unix.EpollCtl(int(epoll), unix.EPOLL_CTL_DEL, fd, nil) })
	}
}

const edgeTriggered = unix.EPOLLET & 0xffffffff

// socketError returns the errno of a failed connection, or 0 if it is established.
func socketError(fd int) int32 {
	code, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)
	if err != nil { // not expected, since fd is a socket
		return int32(unix.EBADF)
	}
	return int32(code)
}

func newEpoll() (*os.File, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll: %w", err)
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("epoll: %w", err)
	}
	return os.NewFile(uintptr(fd), "epoll"), nil
}

func eventsOf(bits uint32) (e Events) {
	if bits&unix.EPOLLIN != 0 {
		e |= Readable
	}
	if bits&unix.EPOLLOUT != 0 {
		e |= Writable
	}
	if bits&(unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR) != 0 {
		e |= Hangup
	}
	return e
}
