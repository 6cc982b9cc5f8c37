package upstream

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/internal/net/workerpool"
)

// A TLS handshake needs a goroutine, so an event loop gets such connections from the shared [Pool]. It keeps them only while it is busy.
// Otherwise each loop would need its own idle ones, and a quiet site would pay a handshake for most requests.

// tlsKeepTime is how long a loop keeps an idle connection with TLS for itself.
const tlsKeepTime = 250 * time.Millisecond

// fetch is the task that gets a connection for c, which waits for it in its loop in the state connDialing.
type fetch struct {
	c       *Conn
	fresh   bool
	timeout time.Duration
}

// Run implements [workerpool.Task].
func (f *fetch) Run(worker *workerpool.Worker) {
	worker.Blocking()
	w, fail := f.c.Pool.Get(Origin{}, f.fresh, f.timeout)
	isPosted := f.c.loopPool.Loop.Post(func() { f.c.finishFetch(w, fail) })
	if !isPosted && w != nil {
		w.Close()
	}
}

func (c *Conn) finishFetch(w *Conn, fail *Failure) {
	switch isAwaited := c.Client != nil; {
	case !isAwaited && w != nil && w.reused:
		c.Pool.putShared(w, w.IdleSince)
	case !isAwaited && w != nil:
		c.Pool.Put(w)
	case !isAwaited:
	case fail != nil:
		c.reportFailure(c.closeWithFailure(fail))
	default:
		if err := c.adopt(w); err != nil {
			c.failRequest(dialStage(err), err)
			return
		}
		c.beginRequest()
		c.writeRequest(c.buf)
	}
}

// idleTime returns how long the loop keeps an idle connection.
func (c *Conn) idleTime() time.Duration {
	most := c.Pool.limits().MaxIdleTime
	if c.tls != nil {
		return min(most, tlsKeepTime)
	}
	return most
}

// share gives an idle connection of a loop to the shared pool.
func (c *Conn) share() {
	c.loopPool.forget(c)
	if c.hasIdledTooLong(c.loopPool.Loop.Now()) || !c.Sock.Quiet() {
		c.closeIdle()
		return
	}
	c.leaveLoop(nil)
	c.loopPool = nil
	c.Source = chunk.NewSource(c.Conn)
	c.socket = chunk.NewSource(c.tcp).Raw()
	if c.socket == nil || !c.isReusable() {
		c.Close()
		return
	}
	c.Pool.putShared(c, c.IdleSince)
}
