//go:build full

package presence_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/simcloud"
)

func heap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The pairs reach the others one by one, as a whole part, and in a handover.
func TestAHundredThousandPairs(t *testing.T) {
	simcloud.Test(t, func(c *simcloud.Cloud) {
		t := c.T
		comets := c.AddComets(2, withPresence(c))
		knows := func(k *simcloud.Comet, want string) {
			t.Helper()
			usersOf(t, k.Node(), room)
			if got := metrics(t, k.Node()); got != want {
				t.Fatalf("the metrics of %s are %s, want %s", k.Name(), got, want)
			}
		}
		for i := range 10_000 {
			b := open(t, comets[0].Node(), fmt.Sprint("user-", i), room)
			for j := range 9 {
				must(t, b.subscribe(fmt.Sprint("/rooms/r", (i+j)%10_000)))
			}
		}
		time.Sleep(5 * time.Second)
		knows(comets[1], "[0 100000 0 0]")
		before := heap()
		knows(c.AddComets(1, withPresence(c))[0], "[0 100000 0 0]")
		time.Sleep(5 * time.Second)
		t.Logf("a further comet takes %d bytes for each pair", (heap()-before)/100_000)

		comets[0].Kill()
		comets[0].Start()
		knows(comets[0], "[0 100000 0 0]")
		time.Sleep(linger + settled)
		for _, k := range c.Comets {
			knows(k, "[0 0 0 0]")
		}
		if cuts := c.Logs.FilterMessageSnippet("queue is full").All(); len(cuts) > 0 {
			t.Errorf("%v", cuts)
		}
	})
}
