package comet

import (
	"runtime"
	"sync"
)

// task is a short job for a connection, typically one non-blocking write. It runs outside the locks
// under which it was scheduled.
type task interface{ run() }

// flusher runs tasks on a few goroutines that exist only while there is work. If a running task is
// scheduled, it runs again, possibly concurrently. Callers keep a flag to avoid scheduling a task
// twice, which also bounds the queue to one entry per connection.
//
// Its lock is a leaf: tasks are scheduled under any lock, and run under none.
type flusher struct {
	// fixed after construction
	most int // goroutines; 0: by the number of processors

	mu sync.Mutex
	// guarded by mu
	tasks   []task // tasks[head:] are pending, oldest first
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

// schedule queues t to run soon. It does not block, and allocates only to grow the queue.
func (f *flusher) schedule(t task) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.head > 0 && len(f.tasks) == cap(f.tasks) && f.head >= len(f.tasks)/2 {
		n := copy(f.tasks, f.tasks[f.head:])
		clear(f.tasks[n:])
		f.tasks, f.head = f.tasks[:n], 0
	}
	f.tasks = append(f.tasks, t)
	if f.running == 0 || len(f.tasks)-f.head > f.running*flushBatch && f.running < f.limit() {
		f.running++
		go f.work()
	}
}

// limit returns how many goroutines may run at once. The default is half the processors, which leaves
// the rest for reading and for the receivers. Messages that wait a little longer also need fewer
// writes.
func (f *flusher) limit() int {
	if f.most > 0 {
		return f.most
	}
	return max(1, runtime.GOMAXPROCS(0)/2)
}

// work runs tasks until none is left.
func (f *flusher) work() {
	var batch [flushBatch]task
	for {
		n := f.take(batch[:])
		if n == 0 {
			return
		}
		for i := range batch[:n] {
			batch[i].run()
			batch[i] = nil
		}
	}
}

// take moves the next tasks into batch. If it returns 0, the calling goroutine must exit.
func (f *flusher) take(batch []task) int {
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
			f.restLocked()
		}
	}
	return n
}

// restLocked is called when the last goroutine ends.
func (f *flusher) restLocked() {
	if cap(f.tasks) > flushKeep {
		f.tasks = nil
	}
	if f.ended != nil {
		close(f.ended)
		f.ended = nil
	}
}

// wait blocks until the flusher is idle. More tasks may be scheduled afterwards.
func (f *flusher) wait() {
	if ended := f.ending(); ended != nil {
		<-ended
	}
}

func (f *flusher) ending() chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running > 0 && f.ended == nil {
		f.ended = make(chan struct{})
	}
	return f.ended
}
