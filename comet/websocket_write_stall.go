package comet

import "time"

// suspendWrite suspends the write until the connection is writable, without keeping a goroutine. It returns
// false if the writer must recheck the socket's state at once.
func (k *socket) suspendWrite(f *inFlightWrite) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	isForFormerSession := f.leased && !f.finishFrame && k.session != f.session
	if k.aborting || isForFormerSession {
		return false
	}
	f.buf = nil
	k.stalled, k.writing = f, false
	k.setTimerLocked(f.timeout())
	k.armPollerLocked()
	return true
}

// yieldFlusher ends the writer's turn, and schedules the next behind the flusher's other tasks. Otherwise a client
// that reads as fast as it causes output would keep the flusher to itself.
func (k *socket) yieldFlusher(f *inFlightWrite) {
	if f.isEmpty() {
		k.recycleWrite(f)
	} else {
		f.buf = nil
		k.mu.Lock()
		k.stalled = f
		k.mu.Unlock()
	}
	k.srv.flusher.Schedule(k)
}

// setTimerLocked schedules handleTimeout to run after d.
func (k *socket) setTimerLocked(d time.Duration) {
	if k.timer == nil {
		k.timer = time.AfterFunc(d, k.handleTimeout)
	} else {
		k.timer.Reset(d)
	}
}

// handleTimeout is called when a write has stalled for too long, or the client has not answered a close
// frame. A stalled write is tried once more, because the kernel reports a socket as writable only when
// it has plenty of room.
func (k *socket) handleTimeout() {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.writeClosed:
		k.abortLocked()
	case k.stalled != nil && k.stalled.last:
		k.aborting = true
		k.startWriterLocked()
	case k.stalled != nil:
		k.startWriterLocked()
	}
}

// noteRepliesSent records that n bytes of replies were written, and resumes the reader if possible.
func (k *socket) noteRepliesSent(n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	throttled := k.isReaderPausedLocked()
	k.unsent -= n
	if !throttled || k.isReaderPausedLocked() {
		return
	}
	k.resumeReaderLocked()
	k.armPollerLocked()
}

// hasUnsentReplies reports whether replies have yet to be written.
func (k *socket) hasUnsentReplies() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.unsent > 0 && !k.writeClosed
}

// isReaderPausedLocked reports whether reading is paused because the client is not reading its replies.
func (k *socket) isReaderPausedLocked() bool { return k.unsent > replyLimit && !k.writeClosed }

// writeProgress tracks whether a client reads fast enough: writeChunk bytes, or everything pending, within
// the write timeout. A deadline renewed on each write would let a client keep its backlog forever by
// reading a few bytes at a time. Only time spent stalled counts. Each run of the writer starts afresh,
// since the previous run wrote everything.
type writeProgress struct {
	timeout time.Duration
	stalled time.Duration // time spent stalled since bytes was last reset
	bytes   int
}

// timeLeft is how much longer the client may take for the needed bytes.
func (p *writeProgress) timeLeft() time.Duration { return p.timeout - p.stalled }

// bytesNeeded returns how many more bytes the client must read to reset the timeout.
func (p *writeProgress) bytesNeeded() int { return writeChunk - p.bytes }

// add records that n bytes were written after a stall of the given length.
func (p *writeProgress) add(n int, waited time.Duration) {
	p.stalled += waited
	p.bytes += n
	if p.bytes >= writeChunk {
		p.stalled, p.bytes = 0, 0
	}
}
