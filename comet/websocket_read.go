package comet

import (
	"errors"
	"io"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/net/panicguard"
	"github.com/halleycomet/halley/internal/net/workerpool"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/sleep"
)

const (
	// readChunk is the size in bytes of the read buffers that parked sockets borrow while they have
	// data.
	readChunk = 16 << 10
	// waitChunk is the size of a blocking reader's buffer.
	waitChunk = 2 << 10
	// freeHandshakes is how many handshakes on one socket are handled at once. Each further one waits for
	// handshakePause.
	freeHandshakes = 100
	handshakePause = 100 * time.Millisecond
)

var readBuffers = sync.Pool{New: func() any { return new([readChunk]byte) }}

// readAvailable is the reader of a parked socket: it reads until nothing is there.
func (k *socket) readAvailable() {
	workerpool.GrowStack()
	buf := readBuffers.Get().(*[readChunk]byte)
	for more := true; more; {
		n, err := k.polled.TryRead(buf[:])
		more = k.handleInput(buf[:n], err) && k.keepReading(n == readChunk, errors.Is(err, netpoll.ErrAgain))
	}
	readBuffers.Put(buf)
	k.closeIfDone()
}

// keepReading reports whether a parked socket's reader should continue. If not, it rearms the poller
// as needed.
func (k *socket) keepReading(full, nothing bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if nothing {
		k.peerClosed = false // not EOF after all
	}
	mayReadMore := full && !k.isReaderPausedLocked()
	if !k.readClosed && (k.peerClosed || mayReadMore) {
		return true
	}
	k.reading = false
	k.armPollerLocked()
	return false
}

// readBlocking is the reader of a socket that cannot be parked.
func (k *socket) readBlocking() {
	buf := make([]byte, waitChunk)
	for {
		k.waitWhileReaderPaused()
		n, err := k.conn.Read(buf)
		if !k.handleInput(buf[:n], err) {
			break
		}
	}
	k.closeIfDone()
}

// waitWhileReaderPaused blocks while the unsent replies exceed replyLimit, unless the client has hung up.
func (k *socket) waitWhileReaderPaused() {
	if end := k.readerResumed(); end != nil {
		<-end
	}
}

// readerResumed returns a channel that is closed when reading may resume, or nil if there is no need to
// wait.
func (k *socket) readerResumed() chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.isReaderPausedLocked() || k.readClosed || k.peerClosed {
		return nil
	}
	if k.resumed == nil {
		k.resumed = make(chan struct{})
	}
	return k.resumed
}

// handleInput handles what was read, and is false when the reader has ended.
func (k *socket) handleInput(p []byte, err error) bool {
	for len(p) > 0 && k.takesFrames() {
		var got wsframe.Message
		var violation error
		got, p, violation = k.nextFrame(p)
		if violation != nil {
			k.flushBurst()
			k.refuseInvalidFrame(violation)
			break
		}
		if got.Op != 0 {
			k.receiveFrame(got)
		}
		if len(p) > 0 {
			k.waitWhileReaderPaused() // compressed, one read holds a hundred full messages
		}
	}
	k.pauseBurst()
	if err == nil || errors.Is(err, netpoll.ErrAgain) {
		return k.continueReading()
	}
	k.handleEOF(errors.Is(err, io.EOF))
	return false
}

// nextFrame is the decoder's Next, with a panic as an error. So is more of a message than the socket may hold.
func (k *socket) nextFrame(p []byte) (got wsframe.Message, rest []byte, err error) {
	defer panicguard.Recover(&err)
	got, rest, err = k.decoder.Next(p)
	if err == nil && k.decoder.Buffered() > k.limit && !k.mayReadOversized() {
		err = wsframe.ErrTooLarge
	}
	return got, rest, err
}

// takesFrames reports whether input is still parsed as frames.
func (k *socket) takesFrames() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.readClosed && !k.discardInput
}

// continueReading reports whether to continue reading. If not, it marks the reader as stopped.
func (k *socket) continueReading() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.readClosed {
		k.reading = false
	}
	return !k.readClosed
}

// handleEOF stops the reader at EOF. A pending close frame is still sent, whichever side began the
// close.
func (k *socket) handleEOF(inOrder bool) {
	if session := k.currentSession(); session != nil {
		session.unbindSocket(k)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.readClosed, k.reading = true, false
	k.peerEnded = k.peerEnded || inOrder
	if k.closeFrame == nil || k.writeClosed {
		k.abortLocked()
	}
}

// refuseInvalidFrame answers a framing violation, or a panic of a parser. Further input is discarded until the
// client closes too.
func (k *socket) refuseInvalidFrame(violation error) {
	switch fault, panicked := errors.AsType[*panicguard.Panic](violation); {
	case panicked:
		k.srv.parserPanicked(k.conn.RemoteAddr(), fault)
		k.close(wsframe.InternalError, "internal error")
	case k.isClosing():
	case errors.Is(violation, wsframe.ErrTooLarge):
		k.srv.refuseFrame(k, RefusedTooLarge, wsframe.TooLarge, "")
	default:
		k.srv.countRefusal(RefusedFrame, zap.Error(violation), zap.Stringer("remote", k.conn.RemoteAddr()))
		k.close(wsframe.ProtocolError, "")
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.discardInput = true
}

// receiveFrame handles a whole message or control frame.
func (k *socket) receiveFrame(got wsframe.Message) {
	if got.Op != wsframe.OpText {
		k.flushBurst()
	}
	if !k.noteFrame() && got.Op != wsframe.OpClose {
		return // ignore everything until the client's close frame or the timeout
	}
	switch got.Op {
	case wsframe.OpPing:
		if !k.handleBalancerPing(got.Payload) {
			k.queuePong(wsframe.AppendFrame(nil, wsframe.Fin|wsframe.OpPong, got.Payload))
		}
	case wsframe.OpPong:
		k.handleBarrierPong(got.Payload)
		if session := k.currentSession(); session != nil && session.peer {
			session.handleReceipt(string(got.Payload))
		}
	case wsframe.OpClose:
		if wsframe.IsDismissal(got.Payload) && k.handleDismissal() {
			return
		}
		code := wsframe.CodeOf(got.Payload)
		if code == wsframe.TooLarge {
			k.handleTooLargeClose()
		}
		k.close(code, "")
		k.closeRead()
	case wsframe.OpBinary:
		k.srv.refuseFrame(k, RefusedBinary, wsframe.Unsupported, "binary messages are not supported")
	case wsframe.OpText:
		if fault := k.receiveText(got); fault != nil {
			k.refuseInvalidFrame(fault)
		}
	}
}

// noteFrame records that the client is alive, and reports whether its frames are still handled. After a release they
// are, because a subscribe among them ends the move.
func (k *socket) noteFrame() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.lastFrame = time.Now()
	return k.move != nil || (!k.writeClosed && k.closeFrame == nil)
}

// closeRead ends the reading after the client's close frame.
func (k *socket) closeRead() {
	if session := k.currentSession(); session != nil {
		session.unbindSocket(k)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.readClosed = true
	k.peerEnded = true
}

// receiveText handles a message, decompressed within the limit. The error is a panic in inflating or
// parsing it, where no lock is held; one in handling its messages does not get past Server.handleFrame.
func (k *socket) receiveText(got wsframe.Message) (fault error) {
	defer panicguard.Recover(&fault)
	err := readText(got, k.limit, func(text []byte) { k.srv.parseFrame(k, text) })
	if err == nil {
		return nil
	}
	isOversized := errors.Is(err, wsframe.ErrTooLarge)
	if isOversized && k.receiveOversized(got) {
		return nil
	}
	k.flushBurst()
	if isOversized {
		k.closeTooLarge()
	} else {
		k.srv.refuseFrame(k, RefusedJSON, wsframe.InvalidPayload, "not decompressible")
	}
	return nil
}

// readText gives the text of a message to use, unless it has more than limit bytes before or after decompression.
func readText(got wsframe.Message, limit int, use func([]byte)) error {
	if len(got.Payload) > limit {
		return wsframe.ErrTooLarge
	}
	if !got.Deflated {
		use(got.Payload)
		return nil
	}
	fits := false
	err := wsframe.Inflate(got.Payload, limit, func(text []byte) {
		fits = len(text) <= limit
		if fits {
			use(text)
		}
	})
	if err == nil && !fits {
		return wsframe.ErrTooLarge
	}
	return err
}

// paceHandshake slows down a client that handshakes over and over. Each handshake leaves a session behind
// until it expires, and a balancer counts only the upgrade.
func (k *socket) paceHandshake() {
	if k.handshakes < freeHandshakes {
		k.handshakes++
		return
	}
	sleep.For(k.srv.life, handshakePause)
}

// isIdleSince tells whether the client has sent nothing since then.
func (k *socket) isIdleSince(since time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.lastFrame.Before(since)
}

// startReading starts the reading, with what was read already.
func (k *socket) startReading(first []byte) {
	if k.polled == nil {
		go func() {
			if k.handleInput(first, nil) {
				k.readBlocking()
			} else {
				k.closeIfDone()
			}
		}()
		return
	}
	if k.handleInput(first, nil) {
		k.keepReading(false, false)
	}
	k.closeIfDone()
}

// readBuffered takes what conn has read ahead.
func readBuffered(conn io.Reader, deadline func(time.Time) error) []byte {
	if deadline(longAgo) != nil {
		return nil
	}
	var all []byte
	for {
		var p [512]byte
		n, err := conn.Read(p[:])
		all = append(all, p[:n]...)
		if err != nil {
			_ = deadline(time.Time{})
			return all
		}
	}
}
