package comet

import (
	"slices"
	"sync"
	"time"

	"github.com/halleycomet/halley/comet/internal/duplex"
	"github.com/halleycomet/halley/comet/internal/tasks"
	"github.com/halleycomet/halley/internal/gaps"
)

// This file confirms a publish only when the working links have written it, so that the message survives the death of this process.
// It does not wait until the other comets have the message, which would cost a round trip.

// forwardTimeout bounds that wait. A link that has exceeded it is late, and is not waited for until it has caught up.
const forwardTimeout = 100 * time.Millisecond

// forwarding has the confirmations that wait for the links. Its lock is a leaf, under which only the flusher's is taken.
type forwarding struct {
	// flusher writes to the links, which thus never queue behind clients. It also runs the checks, each behind the writes
	// that its publishes have caused.
	flusher tasks.Flusher

	mu sync.Mutex
	// guarded by mu
	links      []*session // those with a socket; the slice is replaced, never changed
	waiting    []confirmation
	isChecking bool // a check is scheduled or running
	mustRepeat bool // something has changed since that check began
	hasTimer   bool

	checked []confirmation // owned by the check
}

// confirmation is a reply that waits: a held frame of a socket, or a goroutine.
type confirmation struct {
	since gaps.Stamp // Its messages were queued before.
	sock  *socket
	frame duplex.HeldFrame
	done  chan struct{} // nil for a socket
}

// ForwardToPeers calls queue, which sends with [Server.SendToPeers] and must not block, and then writes to the links if nobody else
// does. A following [Server.AwaitPeers] then rarely has to wait. For a single message, waking a goroutine and waiting for it
// would cost more than the writes. Package seti calls both.
func (s *Server) ForwardToPeers(queue func()) {
	if links := &s.forwarding.flusher; links.Borrow() {
		defer links.Return()
	}
	queue()
}

// AwaitPeers returns when the links to other comets have written what was queued for them, apart from those that are broken or late.
func (s *Server) AwaitPeers() { s.forwarding.await() }

// await returns when the working links have written all that was queued for them before the call.
func (f *forwarding) await() {
	if f.isCaughtUp() {
		return
	}
	done := make(chan struct{})
	f.add(confirmation{since: gaps.Now(), done: done})
	<-done
}

// queueReply is await for a socket, which goes on reading. Its later replies wait behind this one.
func (f *forwarding) queueReply(k *socket, frame []byte) {
	if !k.isBacklogged() && f.isCaughtUp() {
		k.QueueFrame(frame)
		return
	}
	f.add(confirmation{since: gaps.Now(), sock: k, frame: k.QueueHeldFrame(frame)})
}

// isCaughtUp reports whether nothing has to be waited for, as is usual when the publisher has written to the links itself.
func (f *forwarding) isCaughtUp() bool {
	f.mu.Lock()
	links := f.links
	f.mu.Unlock()
	return !slices.ContainsFunc(links, func(link *session) bool { return link.firstAwaited(gaps.Never) != gaps.Never })
}

func (f *forwarding) add(c confirmation) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiting = append(f.waiting, c)
	f.scheduleLocked()
}

// setLink notes whether a link has a socket.
func (f *forwarding) setLink(link *session, hasSocket bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.links = slices.DeleteFunc(slices.Clone(f.links), func(other *session) bool { return other == link })
	if hasSocket {
		f.links = append(f.links, link)
	}
	f.scheduleLocked()
}

// noteWrittenLocked follows each write of a link, under the lock of its session.
func (f *forwarding) noteWrittenLocked(link *session) {
	if unwritten, _ := link.mailbox.Unwritten(); unwritten == 0 {
		link.link.isLate = false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.scheduleLocked()
}

func (f *forwarding) scheduleLocked() {
	switch {
	case f.isChecking:
		f.mustRepeat = true
	case len(f.waiting) > 0:
		f.isChecking = true
		f.flusher.Schedule(f)
	}
}

// Run implements [tasks.Task]. It releases the confirmations whose messages the working links have written.
func (f *forwarding) Run() {
	f.mu.Lock()
	links := f.links
	f.checked, f.waiting, f.mustRepeat = f.waiting, f.checked, false
	f.mu.Unlock()

	firstUnwritten := gaps.Never
	for _, link := range links {
		firstUnwritten = min(firstUnwritten, link.firstAwaited(f.checked[0].since))
	}
	n := 0
	for ; n < len(f.checked) && f.checked[n].since < firstUnwritten; n++ {
		c := &f.checked[n]
		isFollowed := n+1 < len(f.checked) && f.checked[n+1].sock == c.sock && f.checked[n+1].since < firstUnwritten
		switch {
		case c.done != nil:
			close(c.done)
		case !isFollowed:
			c.sock.ReleaseFrames(c.frame)
		}
	}
	f.endCheck(n)
}

// endCheck puts back the confirmations after the first n, and arranges for the next check.
func (f *forwarding) endCheck(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	left, added := slices.Delete(f.checked, 0, n), f.waiting
	f.waiting = append(left, added...)
	clear(added)
	f.checked, f.isChecking = added[:0], false
	if f.mustRepeat {
		f.scheduleLocked()
	} else if len(f.waiting) > 0 && !f.hasTimer {
		f.hasTimer = true
		time.AfterFunc(forwardTimeout-time.Duration(gaps.Now()-f.waiting[0].since), f.onTimer)
	}
}

func (f *forwarding) onTimer() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hasTimer = false
	f.scheduleLocked()
}

// firstAwaited returns when the first message was made that the link has yet to write, or Never if nobody is to wait for the link.
// It marks the link as late if it has held up a confirmation since that moment for too long.
func (s *session) firstAwaited(oldestWait gaps.Stamp) gaps.Stamp {
	s.mu.Lock()
	defer s.mu.Unlock()
	unwritten, _ := s.mailbox.Unwritten()
	isWorking := s.pushesOverSocketLocked() && s.mailbox.Flowing() && s.state.isLive()
	if unwritten == 0 || !isWorking {
		return gaps.Never
	}
	state, first := s.link, s.mailbox.All()[s.mailbox.Len()-unwritten].created
	isOverdue := first <= oldestWait && time.Duration(gaps.Now()-oldestWait) >= forwardTimeout
	state.isLate = state.isLate || isOverdue
	if state.isLate {
		return gaps.Never
	}
	return first
}
