// Package tasks runs a comet's background work: a [Flusher] for short writes, and a [Group] for callbacks that may block.
package tasks

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
)

// Task is a short job for a connection, typically one non-blocking write. It runs outside the locks
// under which it was scheduled.
type Task interface{ Run() }

// Flusher runs tasks on a few goroutines that exist only while there is work. If a running task is
// scheduled, it runs again, possibly concurrently. Callers keep a flag to avoid scheduling a task
// twice, which also bounds the queue to one entry per connection.
//
// Its lock is a leaf: tasks are scheduled under any lock, and run under none.
type Flusher struct {
	// fixed after construction
	MaxWorkers int // goroutines; 0: by the number of processors

	mu sync.Mutex
	// guarded by mu
	tasks   []Task // tasks[head:] are pending, oldest first
	head    int
	running int           // goroutines
	ended   chan struct{} // closed when the last goroutine exits; nil if nobody is waiting
}

const (
	// flushBatch is how many tasks a goroutine takes at a time. Another goroutine starts when more
	// than this many are pending per goroutine.
	flushBatch = 32
	// flushKeep is the capacity of the queue, in tasks, that is kept while there
	// is nothing to do.
	flushKeep = 16 << 10
)

// Schedule queues t to run soon. It does not block, and allocates only to grow the queue.
func (f *Flusher) Schedule(t Task) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.head > 0 && len(f.tasks) == cap(f.tasks) && f.head >= len(f.tasks)/2 {
		n := copy(f.tasks, f.tasks[f.head:])
		clear(f.tasks[n:])
		f.tasks, f.head = f.tasks[:n], 0
	}
	f.tasks = append(f.tasks, t)
	if f.running == 0 || (len(f.tasks)-f.head > f.running*flushBatch && f.running < f.maxWorkers()) {
		f.running++
		go f.runTasks()
	}
}

// Borrow makes the caller the flusher's only goroutine, if the flusher is idle. Tasks then wait for the caller's Return, so it must
// not block in between. That spares waking another goroutine for tasks on which the caller would wait anyway.
func (f *Flusher) Borrow() (ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ok = f.running == 0
	if ok {
		f.running++
	}
	return ok
}

// Return follows a successful Borrow, under no lock. It runs the first tasks, and leaves any others to a goroutine.
func (f *Flusher) Return() {
	var batch [flushBatch]Task
	n := f.takeBatch(batch[:])
	if n == 0 {
		return
	}
	defer f.handOver()
	for _, t := range batch[:n] {
		t.Run()
	}
}

// handOver ends the caller's time as one of the goroutines.
func (f *Flusher) handOver() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.head < len(f.tasks) {
		go f.runTasks()
		return
	}
	f.running--
	if f.running == 0 {
		f.becomeIdleLocked()
	}
}

// maxWorkers returns how many goroutines may run at once. The default is half the processors, which leaves
// the rest for reading and for the receivers. Messages that wait a little longer also need fewer
// writes.
func (f *Flusher) maxWorkers() int {
	if f.MaxWorkers > 0 {
		return f.MaxWorkers
	}
	return max(1, runtime.GOMAXPROCS(0)/2)
}

// runTasks runs tasks until none is left.
func (f *Flusher) runTasks() {
	var batch [flushBatch]Task
	for {
		n := f.takeBatch(batch[:])
		if n == 0 {
			return
		}
		for i := range batch[:n] {
			batch[i].Run()
			batch[i] = nil
		}
	}
}

// takeBatch moves the next tasks into batch. If it returns 0, the calling goroutine must exit.
func (f *Flusher) takeBatch(batch []Task) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := copy(batch, f.tasks[f.head:])
	clear(f.tasks[f.head : f.head+n])
	f.head += n
	if f.head == len(f.tasks) {
		f.tasks, f.head = f.tasks[:0], 0
	}
	if n == 0 {
		f.running--
		if f.running == 0 {
			f.becomeIdleLocked()
		}
	}
	return n
}

// becomeIdleLocked is called when the last goroutine ends.
func (f *Flusher) becomeIdleLocked() {
	if cap(f.tasks) > flushKeep {
		f.tasks = nil
	}
	if f.ended != nil {
		close(f.ended)
		f.ended = nil
	}
}

// Wait blocks until the flusher is idle. More tasks may be scheduled afterwards.
func (f *Flusher) Wait() {
	if ended := f.idleSignal(); ended != nil {
		<-ended
	}
}

func (f *Flusher) idleSignal() chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running > 0 && f.ended == nil {
		f.ended = make(chan struct{})
	}
	return f.ended
}

// Pending returns the tasks that no goroutine has taken yet. It is for tests.
func (f *Flusher) Pending() []Task {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.tasks[f.head:])
}

// ConsistencyCheck reports tasks that no goroutine will run. It is for tests.
func (f *Flusher) ConsistencyCheck() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if waiting := len(f.tasks) - f.head; waiting > 0 && f.running == 0 {
		return fmt.Errorf("%d tasks wait, and nobody runs them", waiting)
	}
	return nil
}
