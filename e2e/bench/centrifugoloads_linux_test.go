//go:build e2e

package bench

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// loadSize says how long a load is measured, and by what its numbers of clients are divided.
type loadSize struct {
	span    time.Duration
	divisor int
	// wholeHeartbeat measures a fan-out for one period of the product's heartbeat instead of span.
	wholeHeartbeat bool
}

// loadResult is what a load has found.
type loadResult struct {
	rate    float64 // deliveries a second
	cpu     float64 // µs of all processes for a delivery
	store   float64 // the store's part of that
	latency float64 // the median, ms
	elapsed float64 // ms
	memory  float64 // KiB for a client
}

func rateFigure(text string) cloudFigure {
	return cloudFigure{text, "%.0f", func(r loadResult) float64 { return r.rate }, true}
}

func cpuFigure(text string) cloudFigure {
	return cloudFigure{text, "%.0f", func(r loadResult) float64 { return r.cpu }, false}
}

// nodesFigure is the CPU time without the store's.
func nodesFigure(text string) cloudFigure {
	return cloudFigure{text, "%.1f", func(r loadResult) float64 { return r.cpu - r.store }, false}
}

func storeFigure(text string) cloudFigure {
	return cloudFigure{text, "%.0f", func(r loadResult) float64 { return r.store }, false}
}

func latencyFigure(text string) cloudFigure {
	return cloudFigure{text, "%.2f", func(r loadResult) float64 { return r.latency }, false}
}

func elapsedFigure(text string) cloudFigure {
	return cloudFigure{text, "%.0f", func(r loadResult) float64 { return r.elapsed }, false}
}

func memoryFigure(text string) cloudFigure {
	return cloudFigure{text, "%.1f", func(r loadResult) float64 { return r.memory }, false}
}

// cloudLoad is one kind of run.
type cloudLoad struct {
	name    string
	durable bool
	store   storeSetup
	run     func(*testbed, loadSize) loadResult
	figures []cloudFigure
}

var (
	oneNode    = storeSetup{}
	threeNodes = storeSetup{replicated: true}
	slowDisk   = storeSetup{syncDelay: 2 * time.Millisecond}
)

var cloudLoads = []cloudLoad{
	{"api1", true, oneNode, apiLoad(1, 1, false), []cloudFigure{
		rateFigure("durable messages a second: one caller of the API"), cpuFigure("its processor time for a message, µs"),
		storeFigure("the store's part of that"), latencyFigure("its time to the subscriber, ms"),
	}},
	{"api64", true, oneNode, apiLoad(64, 1, false), []cloudFigure{
		rateFigure("durable messages a second: 64 callers"), cpuFigure("their processor time for a message, µs"), storeFigure("the store's part of that"),
	}},
	{"list", true, oneNode, apiLoad(1, 100, false), []cloudFigure{rateFigure("the same: lists of 100, in order")}},
	{"list-any", true, oneNode, apiLoad(1, 100, true), []cloudFigure{rateFigure("the same, if Centrifugo may give up the order")}},
	{"socket", true, oneNode, socketLoad(durableKind, 500), []cloudFigure{rateFigure("the same: one client that does not wait")}},
	{"api1-slow", true, slowDisk, apiLoad(1, 1, false), []cloudFigure{rateFigure("with syncs slowed by 2 ms: one caller")}},
	{"api64-slow", true, slowDisk, apiLoad(64, 1, false), []cloudFigure{rateFigure("the same: 64 callers")}},
	{"list-slow", true, slowDisk, apiLoad(1, 100, false), []cloudFigure{rateFigure("the same: lists of 100, in order")}},
	{"api1-three", true, threeNodes, apiLoad(1, 1, false), []cloudFigure{rateFigure("with a store of three, beside one Redis: one caller")}},
	{"api64-three", true, threeNodes, apiLoad(64, 1, false), []cloudFigure{rateFigure("the same: 64 callers")}},
	{"list-three", true, threeNodes, apiLoad(1, 100, false), []cloudFigure{rateFigure("the same: lists of 100, in order")}},
	{"link", false, oneNode, socketLoad(plainKind, 1), []cloudFigure{
		cpuFigure("a plain message to a client of the other node: processor time, µs"), latencyFigure("its time to the subscriber, ms"),
	}},
	{"fanout", false, oneNode, fanOutLoad(plainKind), []cloudFigure{nodesFigure("the nodes' CPU time for a delivery to one of 1,000 subscribers, µs")}},
	{"fanout-durable", true, oneNode, fanOutLoad(durableKind), []cloudFigure{nodesFigure("the same, durable")}},
	{"recover", true, oneNode, recoveryLoad, []cloudFigure{elapsedFigure("2,000 clients return for 3 private messages each, ms")}},
	{"memory", false, oneNode, memoryLoad, []cloudFigure{memoryFigure("memory of a user with three channels, KiB")}},
}

// settlePause is for what neither product reports: that a node has learnt of the other's subscribers, or of their end.
const settlePause = 300 * time.Millisecond

func (c *testbed) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// forEach calls do for each i below n, on so many goroutines.
func (c *testbed) forEach(workers, n int, do func(worker, i int) error) {
	var next atomic.Int64
	var all sync.WaitGroup
	errs := make([]error, workers)
	for w := range workers {
		all.Go(func() {
			for i := int(next.Add(1)); i <= n && errs[w] == nil; i = int(next.Add(1)) {
				errs[w] = do(w, i-1)
			}
		})
	}
	all.Wait()
	c.must(errors.Join(errs...))
}

// connectUsers puts the even users on the first node, and the odd ones on the second.
func (c *testbed) connectUsers(n int, channels func(user int) []string) []*cloudClient {
	users := make([]*cloudClient, n)
	c.forEach(64, n, func(_, i int) (err error) {
		users[i], err = c.connect(i, i, 0, bookmark{}, channels(i)...)
		return err
	})
	time.Sleep(settlePause)
	return users
}

func (c *testbed) connectOwners(n int) []*cloudClient {
	return c.connectUsers(n, func(user int) []string { return []string{c.ownChannel(user)} })
}

// dialCallers begins with the second node.
func (c *testbed) dialCallers(n int) []*apiCaller {
	callers := make([]*apiCaller, n)
	c.forEach(1, n, func(_, i int) (err error) {
		callers[i], err = c.dialAPI(i + 1)
		return err
	})
	return callers
}

// measure runs work, which returns how many deliveries are due, and fails unless exactly those are made.
func (c *testbed) measure(work func() (due int)) loadResult {
	earlier, cpu, store, began := len(c.tally.all()), c.measureUsage().CPU, c.sumUsage(c.stores).CPU, time.Now()
	due := work()
	for end := time.Now().Add(proc.Patience); len(c.tally.all()) < earlier+due && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	elapsed := time.Since(began).Seconds()
	cpu, store = c.measureUsage().CPU-cpu, c.sumUsage(c.stores).CPU-store
	delays := slices.Sorted(slices.Values(c.tally.all()[earlier:]))
	if len(delays) != due {
		c.t.Fatalf("%d deliveries, want %d", len(delays), due)
	}
	n := float64(due)
	return loadResult{
		rate: n / elapsed, cpu: 1e6 * cpu.Seconds() / n, store: 1e6 * store.Seconds() / n,
		latency: 1e3 * delays[due/2].Seconds(), elapsed: 1e3 * elapsed,
	}
}

// measureWarm first does the work for a short time. The work publishes at least once.
func (c *testbed) measureWarm(span time.Duration, work func(until time.Time) (due int)) loadResult {
	c.measure(func() int { return work(time.Now().Add(span / 8)) })
	return c.measure(func() int { return work(time.Now().Add(span)) })
}

// apiLoad has callers publish as fast as they are answered. Each message of a request has its own channel and subscriber.
func apiLoad(n, list int, anyOrder bool) func(*testbed, loadSize) loadResult {
	return func(c *testbed, size loadSize) loadResult {
		c.connectOwners(n * list)
		callers := c.dialCallers(n)
		return c.measureWarm(size.span, func(until time.Time) int {
			var sent atomic.Int64
			c.forEach(n, n, func(_, i int) (err error) {
				channels := make([]string, list)
				for j := range channels {
					channels[j] = c.ownChannel(i*list + j)
				}
				callers[i].anyOrder = anyOrder
				for more := true; more; more = err == nil && time.Now().Before(until) {
					err = callers[i].publish(channels...)
					sent.Add(int64(list))
				}
				return err
			})
			return int(sent.Load())
		})
	}
}

// socketLoad has a client publish for one of the other node, with so many messages not yet confirmed and delivered.
func socketLoad(kind string, window int) func(*testbed, loadSize) loadResult {
	return func(c *testbed, size loadSize) loadResult {
		channel := c.sharedChannel(kind, 0)
		to := c.connectUsers(1, func(int) []string { return []string{channel} })[0]
		from, err := c.connect(1, 1, window, bookmark{})
		c.must(err)
		return c.measureWarm(size.span, func(until time.Time) (sent int) {
			for earlier := to.got.Load(); sent == 0 || time.Now().Before(until); sent++ {
				if sent >= window {
					c.must(from.await(from.replies, 1))
				}
				for sent-int(to.got.Load()-earlier) >= window {
					c.must(to.await(to.arrived, 1))
				}
				from.send(c.publishCommand(newMessage(channel)))
			}
			c.must(from.await(from.replies, min(sent, window)))
			return sent
		})
	}
}

// fanOutLoad publishes 20 messages a second.
func fanOutLoad(kind string) func(*testbed, loadSize) loadResult {
	return func(c *testbed, size loadSize) loadResult {
		channel := c.sharedChannel(kind, 0)
		users, caller := c.connectUsers(1000/size.divisor, func(int) []string { return []string{channel} }), c.dialCallers(1)[0]
		span := size.span
		if size.wholeHeartbeat {
			span = c.heartbeat()
		}
		return c.measureWarm(span, func(until time.Time) (due int) {
			for pace := time.Tick(time.Second / 20); due == 0 || time.Now().Before(until); <-pace {
				c.must(caller.publish(channel))
				due += len(users)
			}
			return due
		})
	}
}

// recoveryLoad drops all clients, publishes for each, and measures their return to the other node.
func recoveryLoad(c *testbed, size loadSize) loadResult {
	const missed = 3
	users, callers := c.connectOwners(2000/size.divisor), c.dialCallers(32)
	for _, u := range users {
		u.close()
	}
	for range missed {
		c.forEach(len(callers), len(users), func(w, i int) error { return callers[w].publish(c.ownChannel(i)) })
	}
	time.Sleep(4 * settlePause) // Centrifugo keeps its subscriptions in Redis for a second
	return c.measure(func() int {
		c.forEach(256, len(users), func(_, i int) error {
			_, err := c.connect(i+1, i, 0, users[i].read, c.ownChannel(i))
			return err
		})
		return missed * len(users)
	})
}

// memoryLoad gives each user a durable channel, a room of 20, and a channel of all, on which it gets one message.
func memoryLoad(c *testbed, size loadSize) loadResult {
	before, all := c.measureUsage().Anonymous, c.sharedChannel(plainKind, 0)
	users := c.connectUsers(5000/size.divisor, func(user int) []string {
		return []string{c.ownChannel(user), c.sharedChannel(roomKind, user/20), all}
	})
	c.measure(func() int {
		c.must(c.dialCallers(1)[0].publish(all))
		return len(users)
	})
	time.Sleep(size.span)
	return loadResult{memory: float64(c.measureUsage().Anonymous-before) / 1024 / float64(len(users))}
}
