package duplex

// This file holds queued frames back until the owner releases them. Frames keep their order, so later ones wait too. Closing releases all.

// HeldFrame names a frame by the number of bytes that have been queued up to its end. The number may wrap around.
type HeldFrame uint32

// heldFrames are the last bytes of Conn.replies, which may not be written yet.
type heldFrames struct {
	queued HeldFrame // the end of all frames
	last   HeldFrame // the end of the last frame of QueueHeldFrame
	bytes  uint32
}

// QueueHeldFrame is like QueueFrame, but the frame is not written until ReleaseFrames.
func (c *Conn[M, S]) QueueHeldFrame(frame []byte) HeldFrame {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queueFrameLocked(frame, true)
	c.held.last = c.held.queued
	return c.held.last
}

// ReleaseFrames lets a held frame and all before it be written.
func (c *Conn[M, S]) ReleaseFrames(upTo HeldFrame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if upTo == c.held.last {
		upTo = c.held.queued
	}
	c.held.bytes = min(c.held.bytes, uint32(c.held.queued-upTo))
	c.wakeWriterLocked()
}

// takeRepliesLocked removes the frames that may be written, and returns them.
func (c *Conn[M, S]) takeRepliesLocked() (frames []byte) {
	if c.held.bytes == 0 || c.closeFrame != nil {
		frames, c.replies, c.held.bytes = c.replies, nil, 0
		return frames
	}
	n := len(c.replies) - int(c.held.bytes)
	frames, c.replies = c.replies[:n:n], c.replies[n:]
	return frames
}
