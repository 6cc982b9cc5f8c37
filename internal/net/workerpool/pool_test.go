package workerpool

import "testing"

type taskFunc func(*Worker)

func (f taskFunc) Run(w *Worker) { f(w) }

// Of tasks that come at once only a few begin; one that blocks lets the next begin.
func TestPool(t *testing.T) {
	p := &Pool{running: maxRunning(), watching: true} // others run, and are not overdue
	const tasks = 3
	ran := 0 // one after the other, by one worker
	for range tasks {
		if !p.Submit(taskFunc(func(*Worker) { ran++ })) {
			t.Fatal("refused")
		}
	}
	state := func() (waiting, running int) {
		p.mu.Lock()
		defer p.mu.Unlock()
		return len(p.queue) - p.head, p.running
	}
	if waiting, running := state(); waiting != tasks || running != maxRunning() {
		t.Fatalf("%d wait, %d run", waiting, running)
	}
	p.replaceBlocked() // one of the others
	p.Close()
	if waiting, running := state(); waiting != 0 || running != maxRunning()-1 || ran != tasks {
		t.Errorf("%d wait, %d run, %d have run", waiting, running, ran)
	}
	if p.Submit(taskFunc(func(*Worker) {})) {
		t.Error("a closed pool takes tasks")
	}
	for range maxRunning() - 1 {
		p.replaceBlocked() // with nobody waiting none begins
	}
	if _, running := state(); running != 0 {
		t.Errorf("%d run", running)
	}
}
