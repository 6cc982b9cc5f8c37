package comet

import (
	"errors"
	"sync"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// inFlightWrite is the data that a writer has taken, in sending order: a pong, messages leased from a
// session, replies, and possibly the close frame. The socket keeps it only between two runs of the writer.
type inFlightWrite struct {
	head     []byte
	session  *session    // that the messages belong to
	messages []*outgoing // not yet fully written
	tail     []byte
	replies  int  // bytes at the beginning of tail that are replies
	last     bool // tail ends with the close frame

	off          int  // bytes already written of the first pending item
	finishFrame  bool // the session has moved on, but the frame that began is finished
	leased       bool // endLease is due
	progress     writeProgress
	stalledSince time.Time // zero if not stalled

	buf     []byte        // scratch
	largest *largeMessage // the largest message in the next write
}

var writePool = sync.Pool{New: func() any { return new(inFlightWrite) }}

func (w *inFlightWrite) isEmpty() bool { return len(w.head)+len(w.messages)+len(w.tail) == 0 }

// queueReplies queues the replies of one frame.
func (k *socket) queueReplies(replies ...bayeux.Reply) {
	const usualReply = 96 // bytes
	buf := append(make([]byte, 0, usualReply*len(replies)), '[')
	for i := range replies {
		if i > 0 {
			buf = append(buf, ',')
		}
		buf = replies[i].AppendJSON(buf)
	}
	k.queueFrame(wsframe.TextFrame(k.deflate && len(buf) >= deflateFrom, append(buf, ']')))
}

// queueFrame queues a frame. A client that has hung up is read to the end without throttling, and what is unsent
// then is discarded; so its replies beyond replyLimit are not kept in the first place.
func (k *socket) queueFrame(frame []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	isAbandoned := k.peerClosed && k.isReaderPausedLocked()
	if k.writeClosed || k.closeFrame != nil || isAbandoned {
		return
	}
	if k.replies == nil {
		k.replies = frame
	} else {
		k.replies = append(k.replies, frame...)
	}
	k.unsent += len(frame)
	k.wakeWriterLocked()
}

// queuePong queues a pong, replacing any unsent one: only the newest ping needs an answer (RFC 6455,
// section 5.5.3). So a client that pings without reading cannot fill a buffer.
func (k *socket) queuePong(frame []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.writeClosed || k.closeFrame != nil {
		return
	}
	k.pong = frame
	k.wakeWriterLocked()
}

// Run is the writer. It writes until nothing is pending, its turn is over, or the send buffer is full. In
// the last case it runs again when the connection is writable.
func (k *socket) Run() {
	f := k.takeWrite()
	for writes := 0; ; writes++ {
		if writes == turnWrites && k.polled != nil {
			k.yieldFlusher(f)
			return
		}
		if f.isEmpty() && !k.loadNextWrite(f) {
			k.recycleWrite(f)
			break
		}
		if !k.mayWrite(f) {
			k.handleWriteError(f, nil)
			break
		}
		if f.isEmpty() {
			continue
		}
		n, err := k.writeNext(f)
		k.advanceWrite(f, n)
		k.sentSinceConnect.Add(int64(n))
		if err == nil {
			if f.last && f.isEmpty() {
				k.recycleWrite(f)
				k.onCloseFrameSent()
				break
			}
			continue
		}
		if !errors.Is(err, netpoll.ErrAgain) || f.progress.timeLeft() <= 0 {
			k.handleWriteError(f, err)
			break
		}
		if k.suspendWrite(f) {
			return
		}
	}
	k.closeIfDone()
}

// takeWrite returns the stalled write, or an empty one.
func (k *socket) takeWrite() *inFlightWrite {
	k.mu.Lock()
	defer k.mu.Unlock()
	f := k.stalled
	if f != nil {
		k.stalled = nil
		if k.timer != nil {
			k.timer.Stop()
		}
		return f
	}
	f = writePool.Get().(*inFlightWrite)
	f.progress = writeProgress{timeout: k.srv.cfg.WriteTimeout}
	return f
}

// loadNextWrite loads pending data into f. If there is none, it marks the writer as stopped and returns
// false. Replies are collected before messages are leased, so no reply overtakes an earlier message.
func (k *socket) loadNextWrite(f *inFlightWrite) bool {
	if !k.loadReplies(f) {
		return false
	}
	if f.session != nil {
		f.messages = f.session.leaseFrames(k, f.messages)
		f.leased = len(f.messages) > 0
	}
	return true
}

func (k *socket) loadReplies(f *inFlightWrite) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.writeClosed || (!k.unwritten && !k.aborting) {
		k.writing = false
		return false
	}
	k.unwritten = false
	f.session = k.session
	f.head, k.pong = k.pong, nil
	f.tail, k.replies = k.replies, nil
	f.replies = len(f.tail)
	if k.closeFrame != nil {
		f.tail, f.last = append(f.tail, k.closeFrame...), true
	}
	return true
}

// mayWrite is called before each write, and returns false if the connection must be abandoned. If the
// session has moved on, its messages are returned to it. A partly written frame is finished first,
// unless the socket was retired.
func (k *socket) mayWrite(f *inFlightWrite) bool {
	aborting, superseded, retired := k.writeState(f)
	switch {
	case aborting:
		return false
	case !superseded || !f.leased || f.finishFrame:
		return true
	case f.off == 0 || len(f.head) > 0:
		f.endLease()
		return true
	case retired:
		return false
	}
	f.messages, f.finishFrame = f.messages[:1], true
	return true
}

// writeState returns the conditions that can stop a write. It also sets a blocking writer's deadline,
// which a later interruptWriteLocked moves into the past.
func (k *socket) writeState(f *inFlightWrite) (aborting, superseded, retired bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.polled == nil && !k.aborting {
		k.conn.SetWriteDeadline(time.Now().Add(f.timeout()))
	}
	return k.aborting, k.session != f.session, k.superseded
}

// timeout returns the time allowed for the next write.
func (w *inFlightWrite) timeout() time.Duration {
	if w.last {
		return min(closeGrace, w.progress.timeLeft())
	}
	return w.progress.timeLeft()
}

// endLease returns the messages that were not fully written to the session.
func (w *inFlightWrite) endLease() {
	clear(w.messages)
	w.messages = w.messages[:0]
	if w.leased {
		w.leased, w.finishFrame = false, false
		w.session.endLease(0)
	}
}

// writeNext writes what is next, as much as goes into one write.
func (k *socket) writeNext(f *inFlightWrite) (n int, err error) {
	out := f.nextChunk(k.deflate)
	if f.largest != nil {
		k.noteLargest(f.session, f.largest)
		f.largest = nil
	}
	if k.polled != nil {
		if n, err = k.polled.TryWrite(out); !f.stalledSince.IsZero() || err != nil {
			f.recordStall(n, err)
		}
		return n, err
	}
	began := time.Now()
	n, err = k.conn.Write(out[:min(len(out), f.progress.bytesNeeded())])
	f.progress.add(n, time.Since(began))
	return n, err
}

// recordStall records a write attempt and the time spent stalled before it.
func (w *inFlightWrite) recordStall(n int, err error) {
	now := time.Now()
	if w.stalledSince.IsZero() {
		w.stalledSince = now
	}
	w.progress.add(n, now.Sub(w.stalledSince))
	w.stalledSince = now
	if err == nil {
		w.stalledSince = time.Time{}
	}
}

// nextChunk is what is to be written next: one frame that all subscribers share, or
// many in the scratch buffer. They are counted before compression, which is most of the work.
func (w *inFlightWrite) nextChunk(deflate bool) []byte {
	if len(w.head)+len(w.tail) == 0 && len(w.messages) == 1 {
		w.largest = w.messages[0].large
		return w.messages[0].textFrame(deflate)[w.off:]
	}
	if len(w.messages)+len(w.head) == 0 {
		return w.tail[w.off:]
	}
	buf, off := append(w.buf[:0], w.head...), w.off
	taken := 0
	for _, m := range w.messages {
		if taken >= writeChunk {
			w.buf = buf
			return buf[off:]
		}
		taken += m.size()
		buf = append(buf, m.textFrame(deflate)...)
		if l := m.large; l != nil && (w.largest == nil || l.size > w.largest.size) {
			w.largest = l
		}
	}
	if len(buf)-off < writeChunk {
		buf = append(buf, w.tail[:min(len(w.tail), writeChunk)]...)
	}
	w.buf = buf
	return buf[off:]
}

// advanceWrite advances f by n written bytes. A partly written message stays in f, so that it can be sent on
// another connection if its frame is never finished.
func (k *socket) advanceWrite(f *inFlightWrite, n int) {
	n += f.off
	f.off = 0
	if len(f.head) > 0 {
		if n < len(f.head) {
			f.off = n
			return
		}
		n, f.head = n-len(f.head), nil
	}
	sent := 0
	for sent < len(f.messages) {
		size := len(f.messages[sent].textFrame(k.deflate))
		if n < size {
			break
		}
		n, sent = n-size, sent+1
	}
	if sent > 0 {
		f.noteFramesSent(sent)
	}
	if len(f.messages) > 0 {
		f.off = n
		return
	}
	if f.replies > 0 && n > 0 {
		k.noteRepliesSent(min(n, f.replies))
		f.replies -= min(n, f.replies)
	}
	f.tail = f.tail[n:]
	if len(f.tail) == 0 {
		f.tail = nil
	}
}

// noteFramesSent removes n written frames from the lease.
func (w *inFlightWrite) noteFramesSent(n int) {
	messages := 0
	for _, o := range w.messages[:n] {
		messages += o.numMessages()
	}
	left := copy(w.messages, w.messages[n:])
	clear(w.messages[left:])
	w.messages = w.messages[:left]
	if left == 0 {
		w.leased, w.finishFrame = false, false
		w.session.endLease(messages)
	} else {
		w.session.markWritten(messages)
	}
}

// keepScratch (in bytes) and keepMessages limit the capacity of the writer buffers that are reused.
const (
	keepScratch  = 2 * writeChunk
	keepMessages = 1 << 10
)

// recycleWrite returns f and its buffers to the pool.
func (k *socket) recycleWrite(f *inFlightWrite) {
	buf, messages := f.buf[:0], f.messages[:0]
	if cap(buf) > keepScratch {
		buf = nil
	}
	if cap(messages) > keepMessages {
		messages = nil
	}
	*f = inFlightWrite{buf: buf, messages: messages}
	writePool.Put(f)
}
