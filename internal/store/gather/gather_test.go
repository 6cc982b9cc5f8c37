package gather

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }

type call struct {
	messages    int
	isAbandoned bool
	done        chan struct{}
}

func (c *call) Size() Size        { return Size{Messages: c.messages} }
func (c *call) IsAbandoned() bool { return c.isAbandoned }

// disk takes a fixed time for each write.
type disk struct {
	Queue[*call]
	mu     sync.Mutex
	groups []int // guarded by mu
}

func newDisk(writeTime time.Duration) *disk {
	d := &disk{}
	d.Limit = Size{Messages: 100}
	d.Write = func(group []*call) func() {
		d.mu.Lock()
		d.groups = append(d.groups, len(group))
		d.mu.Unlock()
		time.Sleep(writeTime)
		return func() {
			for _, c := range group {
				close(c.done)
			}
		}
	}
	return d
}

// write returns how long a call has taken.
func (d *disk) write(messages, width int) time.Duration {
	began, c := time.Now(), &call{messages: messages, done: make(chan struct{})}
	d.Add(c, width)
	<-c.done
	return time.Since(began)
}

func TestLoneCallerNeverWaits(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		d := newDisk(time.Millisecond)
		for range 5 {
			if took := d.write(1, 1); took != time.Millisecond {
				t.Errorf("a write has taken %v", took)
			}
		}
	})
}

func TestCallersThatComeBackShareOneWrite(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		d := newDisk(time.Millisecond)
		var callers sync.WaitGroup
		for i := range 8 {
			callers.Go(func() {
				for range 5 {
					time.Sleep(time.Duration(i+1) * 10 * time.Microsecond)
					d.write(1, 1)
				}
			})
		}
		callers.Wait()
		if want := []int{1, 8, 8, 8, 8, 7}; !slices.Equal(d.groups, want) {
			t.Errorf("got the groups %v, want %v", d.groups, want)
		}
	})
}

func TestSecondCallerWaitsForAtMostTheLimits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		writeTime, wantWait time.Duration
		messages, width     int
	}{
		"the time of a write": {writeTime: time.Millisecond, messages: 1, width: 1, wantWait: 2 * time.Millisecond},
		"MaxWait":             {writeTime: time.Second, messages: 1, width: 1, wantWait: time.Second + MaxWait},
		"a full group":        {writeTime: time.Second, messages: 101, width: 1, wantWait: time.Second},
		"a wider queue":       {writeTime: time.Second, messages: 1, width: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				d := newDisk(c.writeTime)
				go d.write(1, c.width)
				time.Sleep(time.Nanosecond)
				if waited := (d.write(c.messages, c.width) - c.writeTime).Round(time.Microsecond); waited != c.wantWait {
					t.Errorf("it has waited for %v, want %v", waited, c.wantWait)
				}
			})
		})
	}
}

func TestGroupsKeepToTheLimitAndDropAbandonedCalls(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		d := newDisk(time.Second)
		go d.write(1, 1)
		time.Sleep(time.Nanosecond)
		for i, messages := range []int{50, 1, 50, 150} {
			d.Add(&call{messages, i == 1, make(chan struct{})}, 1)
		}
		d.write(1, 1)
		if want := []int{1, 2, 1, 1}; !slices.Equal(d.groups, want) {
			t.Errorf("got the groups %v, want %v", d.groups, want)
		}
	})
}
