//go:build full

package simcloud_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

func TestLargeCloudsConverge(t *testing.T) {
	t.Parallel()
	converge(t, "20 comets", 20, 0, 5*time.Second, 50*time.Second, forgotten)
	converge(t, "50 comets", 50, time.Second, 35*time.Second)
}

// TestFiguresOfClouds prints the figures of testdata/bench/README.md. They are counts and virtual times, which the load of
// the machine does not change. It reads the memory of the process, so nothing runs beside it.
func TestFiguresOfClouds(t *testing.T) {
	for _, n := range []int{5, 20, 50} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			simcloud.Test(t, func(c *simcloud.Cloud) { figures(c, n) })
		})
	}
}

func figures(c *simcloud.Cloud, n int) {
	sent := func() (links, gossip int64) {
		_, links = c.Network.Traffic(simcloud.BayeuxPort)
		_, gossip = c.Network.Traffic(simcloud.GossipPort)
		return links, gossip
	}
	// during returns the bytes that all comets send while f runs.
	during := func(f func()) (links, gossip int64) {
		links0, gossip0 := sent()
		f()
		links, gossip = sent()
		return links - links0, gossip - gossip0
	}
	used := func() (heap, stacks, goroutines int) {
		var m runtime.MemStats
		c.Logs.TakeAll()
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc), int(m.StackInuse), runtime.NumGoroutine()
	}
	const rest = 10 * time.Second // for the gossip to become quiet

	heap0, stacks0, goroutines0 := used()
	c.AddComets(n - 1)
	time.Sleep(rest)
	began := time.Now()
	links, _ := during(func() {
		c.AddComets(1)
		c.Logf("a new comet is linked with all after %v", time.Since(began))
	})
	c.Logf("for that, the links carry %d bytes", links)
	time.Sleep(rest)

	conns, _ := c.Network.Traffic(simcloud.BayeuxPort)
	if c.Logf("%d connections", conns); conns != n*(n-1) {
		c.Errorf("want one connection from each comet to each other")
	}
	heap, stacks, goroutines := used()
	c.Logf("each comet: %d goroutines, %d KiB of heap, %d KiB of stacks",
		(goroutines-goroutines0)/n, (heap-heap0)/n>>10, (stacks-stacks0)/n>>10)
	links, gossip := during(func() { time.Sleep(time.Minute) })
	c.Logf("each idle comet sends %d bytes a second on links, and %d of gossip", links/60/int64(n), gossip/60/int64(n))

	w := newTrial(c)
	links, _ = during(func() { time.Sleep(20 * time.Second) })
	c.Logf("with three objects on all comets but one, each sends %d bytes a second on links", links/20/int64(n))
	for _, a := range w.actors {
		a.must(a.users[resident].Subscribe("/large", func(*bayeux.Message) {}))
	}
	links, _ = during(func() {
		for range 100 {
			w.actors[0].must(w.actors[0].users[resident].Publish("/large", strings.Repeat("x", 98)))
		}
		time.Sleep(100 * time.Millisecond)
	})
	c.Logf("a message of 100 bytes that all comets want takes %d bytes on links", links/100)

	w.split(n/2, refuse)
	w.busy(time.Minute)
	c.Network.Heal()
	healed := time.Now()
	c.Logf("halves that were apart for a minute agree after %v", w.agree().Sub(healed))
}

// A list of users is paced, so the time to learn it is virtual time, too.
func TestFiguresOfUsers(t *testing.T) {
	for _, users := range []int{10_000, 30_000, 100_000} {
		simcloud.Test(t, func(c *simcloud.Cloud) {
			home := newActor(c, c.AddComets(1)[0])
			for i := range users {
				home.login(fmt.Sprintf("%036d", i))
			}
			began := time.Now()
			joined := c.AddComets(1)[0]
			c.Until("the users are known", func() bool { return len(joined.Seti().Users()) == len(home.users) })
			_, sent := c.Network.Traffic(simcloud.BayeuxPort)
			c.Logf("a new comet learns %d users in %v, from %d bytes", users, time.Since(began), sent)
		})
	}
}
