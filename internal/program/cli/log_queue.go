package cli

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxQueuedLog is how many bytes of the log wait for a slow reader. That is about 20,000 lines.
	maxQueuedLog = 4 << 20
	// logFlushTimeout is how long a program waits at its end for the last lines to be written.
	logFlushTimeout = time.Second
)

var droppedLogLines atomic.Uint64

// DroppedLogLines returns how many lines of this process's log were lost, because the queue was full or the write failed.
func DroppedLogLines() uint64 { return droppedLogLines.Load() }

// logQueue is the standard error of a server. A write never waits, because the reader of a pipe may stall, and a server
// logs while requests wait for it. One goroutine passes the lines on, and ends whenever there are none.
type logQueue struct {
	w io.Writer // fixed after construction

	mu sync.Mutex
	// guarded by mu
	lines      [][]byte
	bytes      int           // of the lines that have not been written
	idle       chan struct{} // closed when the goroutine ends; nil while there is none
	unreported int           // lines that were lost since report was last called
	report     func(lost int)
}

// Write queues one line, or drops it if the queue is full.
func (q *logQueue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes > 0 && q.bytes+len(line) > maxQueuedLog {
		q.countLostLocked()
		return len(line), nil
	}
	q.lines = append(q.lines, bytes.Clone(line))
	q.bytes += len(line)
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.run()
	}
	return len(line), nil
}

func (q *logQueue) countLostLocked() {
	q.unreported++
	droppedLogLines.Add(1)
}

// reportLossesTo sets the function that logs how many lines were lost, once the log can be written again.
func (q *logQueue) reportLossesTo(report func(lost int)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.report = report
}

func (q *logQueue) run() {
	for lines := q.take(); len(lines) > 0; lines = q.take() {
		var err error
		for _, line := range lines {
			_, err = q.w.Write(line) // one by one, or a pipe that the access log shares could mix them up
			q.noteWritten(len(line), err)
		}
		if err == nil {
			q.reportLosses()
		}
	}
}

// take returns the queued lines. If there are none, the goroutine must end.
func (q *logQueue) take() [][]byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	lines := q.lines
	q.lines = nil
	if len(lines) == 0 {
		close(q.idle)
		q.idle = nil
	}
	return lines
}

func (q *logQueue) noteWritten(size int, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.bytes -= size
	if err != nil {
		q.countLostLocked()
	}
}

func (q *logQueue) reportLosses() {
	q.mu.Lock()
	lost, report := q.unreported, q.report
	hasRoom := q.bytes < maxQueuedLog/2 // or the report itself might be lost
	isDue := lost > 0 && report != nil && hasRoom
	if isDue {
		q.unreported = 0
	}
	q.mu.Unlock()
	if isDue {
		report(lost)
	}
}

// flush waits until the queue is empty, for at most logFlushTimeout.
func (q *logQueue) flush() {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()
	if idle == nil {
		return
	}
	select {
	case <-idle:
	case <-time.After(logFlushTimeout):
	}
}
