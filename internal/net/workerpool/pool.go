// Package workerpool runs bursts of tasks, a few at a time. When a message goes to all clients, all of
// their connections need a goroutine at once. A goroutine for each, mostly waiting for a CPU, would take
// ten times as much memory as the work itself.
//
// A [Pool] therefore starts two workers for each processor. A task that is about to wait
// says so ([Worker.Blocking]), and another begins in its place, as the Go scheduler does
// with threads in system calls. Tasks that forget to say so delay the others by a
// millisecond, not for good.
//
// # Goroutines and locks
//
// Workers, and the timer that looks for delays, exist only while there are tasks. The
// lock of a Pool is a leaf: no task is called under it.
package workerpool

import (
	"runtime"
	"sync"
	"time"
)

// Pool runs tasks in the order in which they come. The zero value is ready.
type Pool struct {
	mu sync.Mutex
	// guarded by mu
	queue    []Task // those from head on have not begun
	head     int
	running  int // workers whose task has not blocked
	workers  int // all of them
	overdue  *time.Timer
	watching bool          // the overdue timer is running
	closed   chan struct{} // closed when the last worker ends, and no more begin; nil: the pool is open
}

// Task is run by a worker, in its goroutine.
type Task interface{ Run(w *Worker) }

// overdueAfter is how long tasks wait for workers that neither finish nor block, before
// others are started.
const overdueAfter = time.Millisecond

// maxIdleQueue is the largest capacity, in tasks, that an empty queue retains.
const maxIdleQueue = 16 << 10

// maxRunning is how many workers run at a time, not counting those that are blocked.
func maxRunning() int { return 2 * runtime.GOMAXPROCS(0) }

// Submit has a task run as soon as a worker is free. False means that the pool is closed.
func (p *Pool) Submit(t Task) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed != nil {
		return false
	}
	if p.head > 0 && len(p.queue) == cap(p.queue) && p.head >= len(p.queue)/2 {
		n := copy(p.queue, p.queue[p.head:])
		clear(p.queue[n:])
		p.queue, p.head = p.queue[:n], 0
	}
	p.queue = append(p.queue, t)
	if p.running < maxRunning() {
		p.startWorkerLocked()
		return true
	}
	if !p.watching {
		p.watching = true
		if p.overdue == nil {
			p.overdue = time.AfterFunc(overdueAfter, p.startMoreWorkers)
		} else {
			p.overdue.Reset(overdueAfter)
		}
	}
	return true
}

// Close refuses new tasks and waits for all that were submitted. It is to be called once.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = make(chan struct{})
	if p.workers == 0 {
		close(p.closed)
	}
	p.mu.Unlock()
	<-p.closed
}

func (p *Pool) startWorkerLocked() {
	p.running++
	p.workers++
	go p.runWorker()
}

// startMoreWorkers starts further workers when those that run take long.
func (p *Pool) startMoreWorkers() {
	p.mu.Lock()
	defer p.mu.Unlock()
	waiting := len(p.queue) - p.head
	for range min(maxRunning(), waiting) {
		p.startWorkerLocked()
	}
	p.watching = waiting > 0
	if p.watching {
		p.overdue.Reset(overdueAfter)
	}
}

// nextTask is the next task for a worker; nil ends the worker.
func (p *Pool) nextTask() Task {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.head == len(p.queue) {
		p.running--
		p.queue, p.head = p.queue[:0], 0
		if cap(p.queue) > maxIdleQueue {
			p.queue = nil
		}
		return nil
	}
	t := p.queue[p.head]
	p.queue[p.head] = nil
	p.head++
	return t
}

// replaceBlocked stops counting a worker as running, and starts another if needed.
func (p *Pool) replaceBlocked() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running--
	if p.head < len(p.queue) && p.running < maxRunning() {
		p.startWorkerLocked()
	}
}

// removeWorker is the end of a worker. The last one ends only when no task waits.
func (p *Pool) removeWorker() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.workers--
	if p.workers == 0 && p.closed != nil {
		close(p.closed)
	}
}

// Worker is a goroutine that runs one task after the other, until there are none, or one
// of them has blocked.
type Worker struct {
	pool    *Pool
	blocked bool
	fail    func() // see Forbidding
}

// Forbidding returns a Worker for a test of code that must not wait. Its Blocking calls fail.
func Forbidding(fail func()) *Worker { return &Worker{fail: fail} }

func (p *Pool) runWorker() {
	defer p.removeWorker()
	w := &Worker{pool: p}
	GrowStack()
	for !w.blocked {
		t := p.nextTask()
		if t == nil {
			return
		}
		t.Run(w)
	}
}

// GrowStack gives a new goroutine the 16 KiB of stack that a request needs. Growing it later, step by step and with many frames
// to adjust, takes as long as parsing the request.
func GrowStack() { useStack(0) }

//go:noinline
func useStack(at int) byte {
	var room [12 << 10]byte
	room[at] = 1
	return room[len(room)-1-at]
}

// Blocking is called by a task that is about to wait for something, so that the next
// begins meanwhile. Calling it again does nothing, nor does calling it on a nil Worker,
// which stands for a goroutine outside of any pool.
func (w *Worker) Blocking() {
	switch {
	case w == nil:
	case w.fail != nil:
		w.fail()
	case !w.blocked:
		w.blocked = true
		w.pool.replaceBlocked()
	}
}
