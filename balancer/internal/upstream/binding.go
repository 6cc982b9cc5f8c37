package upstream

import "sync/atomic"

// Binding reserves a server connection for one client connection. NTLM and Negotiate authenticate a connection rather
// than a request, so whoever used that connection next would act as the same user.
//
// A binding keeps at most one connection, to the server of its latest request. Between requests that connection waits in
// its [Pool], apart from the shared ones. It counts towards Limits.MaxConns, but MaxIdle and MaxIdleTime do not apply,
// because closing it would interrupt a login.
//
// The zero value is ready for use. It serves one request at a time, and any goroutine may close it.
type Binding struct {
	pool   atomic.Pointer[Pool] // the pool of the latest request
	closed atomic.Bool
}

// Close closes the reserved connection: at once if it is idle, and otherwise when its response ends. Later requests each
// get a connection that is used only once.
func (b *Binding) Close() {
	b.closed.Store(true)
	b.closeIdleIn(b.pool.Load())
}

func (b *Binding) closeIdleIn(p *Pool) {
	if p == nil {
		return
	}
	if w := p.takeBound(b); w != nil {
		w.closeIdle()
	}
}

// IsBound reports whether the connection is reserved for one client connection.
func (c *Conn) IsBound() bool { return c.blocking != nil && c.binding != nil }

// reuseBound returns the idle connection of a request's binding, or nil if the request needs a new one.
func (p *Pool) reuseBound(out *Request) *Conn {
	if former := out.Binding.pool.Swap(p); former != p {
		out.Binding.closeIdleIn(former)
	}
	w := p.takeBound(out.Binding)
	if w == nil {
		return nil
	}
	if w.from != out.From || !w.isOpenAndIdle() {
		w.Close()
		return nil
	}
	return w
}

func (p *Pool) takeBound(b *Binding) *Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.takeBoundLocked(b)
}

func (p *Pool) takeBoundLocked(b *Binding) *Conn {
	at := p.boundByClient[b]
	if at == nil {
		return nil
	}
	delete(p.boundByClient, b)
	return p.bound.Remove(at).(*Conn)
}

// takeOldestBoundLocked returns the reserved connection that has been idle the longest, or nil.
func (p *Pool) takeOldestBoundLocked() *Conn {
	oldest := p.bound.Front()
	if oldest == nil {
		return nil
	}
	return p.takeBoundLocked(oldest.Value.(*Conn).binding)
}

// putBound keeps a reusable connection for the next request of its binding.
func (p *Pool) putBound(w *Conn) {
	b := w.binding
	p.mu.Lock()
	// The binding is read under the lock, so a concurrent Close either is seen here or finds the connection.
	isWanted := !b.closed.Load() && b.pool.Load() == p && p.boundByClient[b] == nil
	keep := isWanted && !p.closed && !w.closed
	if keep {
		w.reused = true
		p.boundByClient[b] = p.bound.PushBack(w)
	}
	p.mu.Unlock()
	if !keep {
		w.closeIdle()
	}
}
