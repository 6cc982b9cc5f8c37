package tunnel

import (
	"errors"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/panicguard"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// side is one of the two connections of a tunnel.
type side uint8

const (
	clientSide side = iota
	cometSide
)

func (s side) other() side { return s ^ 1 }

// driver does the I/O of a relay, and reports events to [relay.handleEvents] as an event loop does: edge-triggered, and one
// at a time. No method blocks, and none but wake calls the relay.
type driver interface {
	// read returns up to chunk.Size bytes, which are valid until the next read. Its errors are those of
	// [eventloop.Socket.Read].
	read(from side) ([]byte, error)
	// isDrained reports whether an empty read means that the peer has sent nothing more. If that is not known yet, the
	// driver finds out and then calls [relay.handleCloseRequests].
	isDrained(from side) bool
	// write is like [eventloop.Socket.Write] with TLS. progress is set if the peer has taken anything since the last call.
	write(to side, p []byte) (n int, progress bool, err error)
	// unacknowledged returns how many bytes the kernel has yet to deliver, or 0 if that is unknown.
	unacknowledged(to side) int
	// spend counts work against the turn of a side, if the driver has turns.
	spend(s side, work int)
	// setTimeout replaces the side's only deadline, or removes it if after is 0.
	setTimeout(s side, after time.Duration)
	closeWrite(s side)
	// close may be repeated. No events follow it. A reset makes the kernel discard unsent data.
	close(s side, reset bool)
	now() time.Time
	// wake has [relay.handleCloseRequests] called. Any goroutine may use it.
	wake()
	// wakeLater is like wake, but may also be called while the relay of any tunnel is at work.
	wakeLater()
	// stop is called after both sides were closed, and has [Tunnel.reportEnd] called.
	stop()
}

// relay is the state machine of a tunnel: it forwards bytes, and closes both sides in order. What is read is written at
// once. Unwritten bytes are buffered, and reading pauses until they are flushed, so each direction holds at most one chunk.
type relay struct {
	// Fixed after construction.
	*Tunnel
	reattacher Reattacher // nil: the client cannot move to another comet

	// Owned by the driver.
	down, up                  stream           // from comet to client, and back
	cometFrames, clientFrames wsframe.Follower // track the frames read from down and up, respectively
	cometUnwritable           bool             // the comet accepts no more data, so the client's is dropped
	clientUnwritable          bool             // the client accepts no more data, so the comet's is dropped
	closing                   bool             // the graceful close requested by CloseGracefully has begun
	cometWillClose            bool             // the comet has been asked by a ping to close, or has asked for the barrier
	hasRequested              bool             // the comet has been sent a request to release the session
	overdue                   bool             // the comet did not answer in time
	finalSent                 bool             // the client's final frames are written or buffered
	cometHealthy              bool             // the reason for closing is one that leaves the comet healthy
	detaching                 bool             // the client goes to the reattacher once its buffer is flushed
	cannotDetach              bool             // the client will not continue without the comet
	isClientGone              bool             // the client's connection has ended from its side
	isCutOff                  bool             // the owner has been told that the client lacks messages
	isDelivered               bool             // the client's side is known to have acknowledged all messages so far
	hasSentOnlyReplies        bool             // no other message has been written to the client, by this tunnel or an earlier one
	isWritingLosable          bool             // the next or present write to the client has a message other than a reply
	hasNothingToRead          bool             // the last message was delivered, and older than readingTime, at the final frames
	barrier                   barrierState
	finished                  bool
	lastMessage               time.Duration // the age of the tunnel when it last forwarded a message to the client
	partialControl            string        // the start of a control frame of the comet, until the frame is whole
	late                      *lateMessages // nil until the comet is sent a close frame
	held                      *heldBytes    // nil unless bytes of the client wait
}

// stream is one direction.
type stream struct {
	backlog *backlog // what could not be written yet
	mayRead bool     // there may be data to read; the driver reports that only once
	hungUp  bool     // the source has hung up, so read until EOF
	atEOF   bool     // the end of the stream was read
}

// backlog buffers the bytes that one side has not accepted yet.
type backlog struct {
	buf          []byte
	off          int       // bytes of buf already written
	lastProgress time.Time // when a write last made progress
	lingering    bool      // the tunnel is shut, and the time to accept buf is running
}

var backlogPool = sync.Pool{New: func() any { return &backlog{buf: make([]byte, 0, chunk.Size)} }}

func newBacklog(p []byte, now time.Time) *backlog {
	k := backlogPool.Get().(*backlog)
	*k = backlog{buf: append(k.buf[:0], p...), lastProgress: now}
	return k
}

func (s *stream) dropBacklog() {
	if s.backlog != nil && cap(s.backlog.buf) == chunk.Size {
		backlogPool.Put(s.backlog)
	}
	s.backlog = nil
}

// start forwards the bytes read before the tunnel began. All later work is triggered by an event, or
// by CloseNow or CloseGracefully.
func (r *relay) start(begun Preamble) {
	defer panicguard.RecoverMarked(r.handlePanic)
	if r.reattacher != nil {
		isFirstTunnel := len(begun.Answer) > 0
		r.isDelivered, r.hasSentOnlyReplies = isFirstTunnel, isFirstTunnel
		// The comet's first frame may be a close frame, which the client is to survive.
		if r.write(&r.down, begun.Answer) && r.forwardFromClient(begun.Early) && r.forward(&r.down, begun.Frames) {
			r.applyPendingClose()
		}
		return
	}
	if r.holdsBack(begun.Early) {
		begun.Early = nil
	}
	r.driver.spend(cometSide, r.owner.WatchComet(begun.Frames))
	r.countMessages(r.cometFrames.Feed(begun.Frames))
	r.countMessages(r.clientFrames.Feed(begun.Early))
	if !r.write(&r.down, begun.Answer) {
		return
	}
	r.isWritingLosable = len(begun.Frames) > 0 && !r.owner.SawOnlyReplies()
	if r.write(&r.down, begun.Frames) && r.write(&r.up, begun.Early) {
		r.applyPendingClose()
	}
}

// handleCloseRequests acts on CloseNow, CloseGracefully and Wake.
func (r *relay) handleCloseRequests() {
	defer panicguard.RecoverMarked(r.handlePanic)
	r.applyPendingClose()
}

// handlePanic ends the tunnel after a panic in one of its parsers.
func (r *relay) handlePanic(p *panicguard.Panic) {
	r.owner.OnPanic(p)
	r.closeBoth()
}

// handleEvents acts on the events of a side that is not closed.
func (r *relay) handleEvents(s side, e eventloop.Events) {
	defer panicguard.RecoverMarked(r.handlePanic)
	if e&eventloop.Ended != 0 {
		r.closeBoth()
		return
	}
	in, out := &r.up, &r.down
	if s == cometSide {
		in, out = out, in
	}
	if e&(eventloop.Readable|eventloop.Hangup) != 0 {
		in.mayRead, in.hungUp = true, in.hungUp || e&eventloop.Hangup != 0
	}
	if e&eventloop.Writable != 0 && out.backlog != nil && !r.flush(out) {
		return
	}
	if e&eventloop.Expired != 0 && !r.handleTimeout(out) {
		return
	}
	r.pump(in)
}

// destination returns the side to which d leads.
func (r *relay) destination(d *stream) side {
	if d == &r.down {
		return clientSide
	}
	return cometSide
}

// pump forwards the available data, until its source's turn is over. It reports whether the tunnel is still open.
func (r *relay) pump(d *stream) bool {
	from := r.destination(d).other()
	for d.mayRead && d.backlog == nil && !d.atEOF && !r.finished && !r.detaching {
		if d == &r.up && d.hungUp {
			r.dropHeld() // Nobody is left to get the reply.
		}
		if d == &r.up && r.isClientReadPaused() {
			return true
		}
		p, err := r.driver.read(from)
		switch {
		case err == nil:
			d.mayRead = len(p) == chunk.Size || d.hungUp // later data raises a new event
		case errors.Is(err, eventloop.ErrYield):
			return true
		case errors.Is(err, eventloop.ErrAgain):
			d.mayRead = false
			return d == &r.up || !r.overdue || r.applyPendingClose()
		default:
			d.atEOF, d.mayRead = true, d.hungUp
			return r.handleEOF(d)
		}
		if !r.forwardRead(d, p) {
			return false
		}
	}
	return !r.finished
}

// forwardRead forwards bytes that were just read, and notes what they mean for the delivery to the client.
func (r *relay) forwardRead(d *stream, p []byte) bool {
	if d == &r.down {
		r.driver.spend(cometSide, r.owner.WatchComet(p))
		if r.finalSent {
			r.noteDroppedBytes(p)
		}
		return r.forward(d, p)
	}
	isOpen := r.forwardFromClient(p)
	if isOpen && r.clientFrames.Closed() { // A browser discards the messages that arrive after its own close.
		r.giveUpOnClient()
	}
	return isOpen
}

// forward forwards p, or drops it if the destination should get nothing more.
func (r *relay) forward(d *stream, p []byte) bool {
	switch {
	case d == &r.up && r.late != nil:
		r.clientFrames.Feed(p)
		return r.finalSent || r.refuseLateMessages(p)
	case d == &r.up && r.cometUnwritable:
		r.clientFrames.Feed(p)
		return true
	case d == &r.up:
		return r.forwardToComet(p)
	case r.finalSent && r.mustDenyDelivery(!r.cometFrames.Closed()):
		r.driver.close(cometSide, true)
		r.closeComet()
		return r.closeIfBothEnded()
	case r.finalSent:
		return true
	case r.late != nil || r.reattacher != nil || r.HasBarrier():
		return r.forwardUntilClose(p)
	}
	r.owner.OnCometData()
	continuesMessage := r.isWithinCometMessage()
	messages := r.cometFrames.Feed(p)
	r.countMessages(messages)
	r.noteCometBytes(continuesMessage || messages > 0)
	return r.write(d, p) && (r.GracefulReason() == None || r.applyPendingClose())
}

// forwardToComet forwards the client's bytes, one frame at a time if a graceful close is pending. Once the
// tunnel is closing, more data from the client does not extend the client's deadline.
func (r *relay) forwardToComet(p []byte) bool {
	if r.GracefulReason() == None || r.closeReason() != None || r.finalSent || r.cometWillClose {
		r.countMessages(r.clientFrames.Feed(p))
		return r.write(&r.up, p)
	}
	if r.reattacher != nil && !r.closing { // p may hold the connect that the close has waited for
		r.countMessages(r.clientFrames.Feed(p))
		return r.write(&r.up, p) && r.applyPendingClose()
	}
	n := r.clientFrames.Next(p)
	if !r.write(&r.up, p[:n]) {
		return false
	}
	r.sendCloseToComet()
	return n == len(p) || r.forward(&r.up, p[n:])
}

// write writes p and buffers any unwritten part.
func (r *relay) write(d *stream, p []byte) bool {
	to := r.destination(d)
	if d == &r.down && r.clientUnwritable {
		r.noteUnwritten()
		return true
	}
	if d == &r.up {
		r.in += int64(len(p))
	} else {
		r.out += int64(len(p))
	}
	if d.backlog != nil {
		d.backlog.buf = append(d.backlog.buf, p...)
		r.noteWrite(d, len(p))
		return true
	}
	if len(p) == 0 {
		return true
	}
	switch n, _, err := r.driver.write(to, p); {
	case err == nil:
		r.noteWrite(d, len(p))
		return true
	case errors.Is(err, eventloop.ErrAgain):
		r.noteWrite(d, len(p))
		d.backlog = newBacklog(p[n:], r.driver.now())
		r.setWriteTimeout(to)
		return true
	}
	return r.handleWriteError(d)
}

// flush writes as much of the buffer as the destination accepts.
func (r *relay) flush(d *stream) bool {
	to := r.destination(d)
	n, progress, err := r.driver.write(to, d.backlog.buf[d.backlog.off:])
	if progress {
		d.backlog.off += n
		d.backlog.lastProgress = r.driver.now()
	}
	switch {
	case errors.Is(err, eventloop.ErrAgain):
		return true
	case err != nil && !r.handleWriteError(d):
		return false
	}
	d.dropBacklog()
	r.driver.setTimeout(to, 0)
	if d == &r.up && r.closing && !r.overdue {
		r.setAnswerTimeout()
	}
	switch {
	case d == &r.down && r.detaching:
		return r.releaseClient()
	case d == &r.down && r.finalSent:
		return r.halfCloseClient()
	}
	return r.applyPendingClose() && r.pump(d)
}
