package gather

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }

type call struct {
	messages, bytes int
	isAbandoned     bool
	done            chan struct{}
}

func (c *call) Size() Size        { return Size{Messages: c.messages, Bytes: c.bytes} }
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
func (d *disk) write(messages int) time.Duration {
	began, c := time.Now(), &call{messages: messages, done: make(chan struct{})}
	d.Add(c)
	<-c.done
	return time.Since(began)
}

func TestLoneCallerNeverWaits(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		d := newDisk(time.Millisecond)
		for range 5 {
			if took := d.write(crowd); took != time.Millisecond {
				t.Errorf("a write has taken %v", took)
			}
		}
	})
}

func TestCallersThatComeBackShareOneWrite(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		d := newDisk(time.Millisecond)
		d.MayOverlap = true
		var callers sync.WaitGroup
		for i := range 8 {
			callers.Go(func() {
				for range 5 {
					time.Sleep(time.Duration(i+1) * 10 * time.Microsecond)
					d.write(1)
				}
			})
		}
		callers.Wait()
		if want := []int{1, 1, 1, 7, 8, 8, 8, 6}; !slices.Equal(d.groups, want) {
			t.Errorf("got the groups %v, want %v", d.groups, want)
		}
	})
}

func TestSecondCallerWaitsForAtMostTheLimits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		writeTime, wantWait time.Duration
		messages            int
		mayOverlap          bool
	}{
		"the time of a write":    {writeTime: time.Millisecond, messages: crowd, wantWait: 2 * time.Millisecond},
		"MaxWait":                {writeTime: time.Second, messages: crowd, mayOverlap: true, wantWait: time.Second + MaxWait},
		"a full group":           {writeTime: time.Second, messages: 101, wantWait: time.Second},
		"a few":                  {writeTime: time.Second, messages: 1, wantWait: time.Second},
		"a few that may overlap": {writeTime: time.Second, messages: 1, mayOverlap: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				d := newDisk(c.writeTime)
				d.MayOverlap = c.mayOverlap
				go d.write(1)
				time.Sleep(time.Nanosecond)
				if waited := (d.write(c.messages) - c.writeTime).Round(time.Microsecond); waited != c.wantWait {
					t.Errorf("it has waited for %v, want %v", waited, c.wantWait)
				}
			})
		})
	}
}

func TestCallersWhoDoNotComeBackAreRarelyWaitedFor(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const writeTime, writes = 20 * time.Millisecond, 100
		d := newDisk(writeTime)
		var callers sync.WaitGroup
		for range writes * writeTime / time.Millisecond {
			callers.Go(func() { d.write(1) })
			time.Sleep(time.Millisecond)
		}
		callers.Wait()
		if len(d.groups) < writes { // With a wait before each, there would be 92.
			t.Errorf("got %d writes, want %d", len(d.groups), writes)
		}
	})
}

func TestGroupsKeepToTheLimitAndDropAbandonedCalls(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		d := newDisk(time.Second)
		go d.write(1)
		time.Sleep(time.Nanosecond)
		for i, messages := range []int{50, 1, 50, 150} {
			d.Add(&call{messages: messages, isAbandoned: i == 1, done: make(chan struct{})})
		}
		d.write(1)
		if want := []int{1, 2, 1, 1}; !slices.Equal(d.groups, want) {
			t.Errorf("got the groups %v, want %v", d.groups, want)
		}
	})
}

func TestFullQueueDropsItsOldestCalls(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ sizes, written []int }{
		"up to the limit":           {[]int{30, 31, 39}, []int{30, 31, 39}},
		"beyond the limit":          {[]int{30, 31, 39, 32, 1}, []int{39, 32, 1}},
		"one call beyond the limit": {[]int{30, 500}, []int{500}},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				d := newDisk(time.Second)
				d.MaxWaitingBytes = 100
				go d.write(1)
				synctest.Wait()
				var calls []*call
				dropped := 0
				for _, size := range c.sizes {
					next := &call{messages: 1, bytes: size, done: make(chan struct{})}
					calls, dropped = append(calls, next), dropped+d.Add(next)
				}
				time.Sleep(time.Minute)
				var written []int
				for _, queued := range calls {
					select {
					case <-queued.done:
						written = append(written, queued.bytes)
					default:
					}
				}
				if want := len(c.sizes) - len(c.written); !slices.Equal(written, c.written) || dropped != want {
					t.Errorf("got %v written and %d dropped, want %v and %d", written, dropped, c.written, want)
				}
			})
		})
	}
}
