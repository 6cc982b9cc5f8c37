package comet

import (
	"sync"
	"time"
)

// workerLimit runs callbacks on a bounded number of goroutines, and starts none after end is called.
type workerLimit struct {
	limit int // fixed after construction; 0: none

	mu sync.Mutex
	// guarded by mu
	working int
	ended   bool
	idle    chan struct{} // closed once ended is set and all goroutines have returned
}

func newWorkerLimit(limit int) *workerLimit {
	return &workerLimit{limit: limit, idle: make(chan struct{})}
}

// start runs f in a goroutine. It returns false if the limit is reached or end has been called.
func (c *workerLimit) start(f func()) bool {
	if !c.enter() {
		return false
	}
	go func() {
		defer c.exit()
		f()
	}()
	return true
}

// enter counts a goroutine until it calls exit. It returns false as start does.
func (c *workerLimit) enter() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended || c.limit > 0 && c.working >= c.limit {
		return false
	}
	c.working++
	return true
}

func (c *workerLimit) exit() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.working--; c.working == 0 && c.ended {
		close(c.idle)
	}
}

func (c *workerLimit) busy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.working > 0
}

// end prevents new goroutines, and returns a channel that is closed when the running ones have
// returned.
func (c *workerLimit) end() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.ended {
		if c.ended = true; c.working == 0 {
			close(c.idle)
		}
	}
	return c.idle
}

// waitForCallbacks waits for the goroutines that run callbacks, and lets no more begin. Then it waits
// for ServeHTTP to write the last answers, since the program may exit when Run returns.
func (s *Server) waitForCallbacks() {
	timer := time.NewTimer(s.cfg.ShutdownTimeout)
	defer timer.Stop()
	for _, idle := range []<-chan struct{}{s.calls.end(), s.callbacks.end()} {
		select {
		case <-idle:
		case <-timer.C:
			s.log.Warn("remote calls or callbacks of local sessions do not return")
			return
		}
	}
	select {
	case <-s.handlers.end():
	case <-timer.C:
		s.log.Warn("requests of net/http do not end")
	}
}
