package tasks

import (
	"sync"
	"sync/atomic"
	"testing"
)

type taskFunc func()

func (f taskFunc) Run() { f() }

// Every task that is scheduled runs once, whoever schedules it and from where,
// and no goroutine is left.
func TestFlusher(t *testing.T) {
	t.Parallel()
	f := Flusher{MaxWorkers: 4}
	var ran atomic.Int64
	var all sync.WaitGroup
	const schedulers, each = 8, 5000
	all.Add(schedulers * each * 2)
	for range schedulers {
		go func() {
			for range each {
				f.Schedule(taskFunc(func() {
					ran.Add(1)
					all.Done()
					f.Schedule(taskFunc(func() { // as a task does that has more to do
						ran.Add(1)
						all.Done()
					}))
				}))
			}
		}()
	}
	all.Wait()
	f.Wait()
	if n := ran.Load(); n != schedulers*each*2 {
		t.Errorf("%d tasks ran", n)
	}
	if f.running != 0 || len(f.tasks) != 0 || f.head != 0 {
		t.Errorf("left: %d goroutines, %d tasks from %d on", f.running, len(f.tasks), f.head)
	}
}

// While one goroutine is busy the order of the tasks is that of their scheduling.
func TestFlusherOrder(t *testing.T) {
	f := Flusher{MaxWorkers: 2}
	began, goOn := make(chan struct{}), make(chan struct{})
	f.Schedule(taskFunc(func() { close(began); <-goOn }))
	<-began
	var order []int
	for i := range flushBatch { // not enough for a second goroutine
		f.Schedule(taskFunc(func() { order = append(order, i) }))
	}
	close(goOn)
	f.Wait()
	for i, got := range order {
		if got != i {
			t.Fatal("out of order:", order)
		}
	}
	if len(order) != flushBatch {
		t.Error("ran:", order)
	}
}

// A goroutine that is busy for long does not hold up those behind it.
func TestFlusherGrows(t *testing.T) {
	f := Flusher{MaxWorkers: 2}
	const n = 10 * flushBatch
	var together sync.WaitGroup
	together.Add(n)
	var first, second sync.Once
	meet := make(chan struct{})
	for range n {
		f.Schedule(taskFunc(func() {
			mine := false
			first.Do(func() { mine = true })
			if mine {
				<-meet // ends only when another goroutine comes
			} else {
				second.Do(func() { close(meet) })
			}
			together.Done()
		}))
	}
	together.Wait()
	f.Wait()
}

func TestConsistencyCheck(t *testing.T) {
	f := Flusher{tasks: []Task{taskFunc(func() {})}}
	if f.ConsistencyCheck() == nil || len(f.Pending()) != 1 {
		t.Error("a task that nobody runs was not found")
	}
	f.Schedule(taskFunc(func() {}))
	f.Wait()
	if err := f.ConsistencyCheck(); err != nil {
		t.Error(err)
	}
}

func TestBorrowerRunsTheFirstTasksAndHandsOverTheRest(t *testing.T) {
	t.Parallel()
	var f Flusher
	if !f.Borrow() || f.Borrow() {
		t.Fatal("an idle flusher must be lent exactly once")
	}
	hasRun, later := false, make(chan struct{})
	f.Schedule(taskFunc(func() {
		hasRun = true
		f.Schedule(taskFunc(func() { <-later }))
	}))
	if len(f.Pending()) != 1 {
		t.Error("the task has not waited for the borrower")
	}
	f.Return()
	if !hasRun {
		t.Error("the borrower has not run the task")
	}
	close(later)
	f.Wait()
	if err := f.ConsistencyCheck(); err != nil || !f.Borrow() {
		t.Errorf("the flusher is not idle again: %v", err)
	}
}
