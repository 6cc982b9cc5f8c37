package comet

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Run with: go test ./comet -run '^$' -bench Durable -benchtime 1x
//
// The store is in memory, and the clients are in the same process.

// counted is WebSocket clients whose messages are counted.
type counted struct {
	f        *fixture
	clients  []*wsClient
	received atomic.Int64
}

func newCounted(b *testing.B, clients int) *counted {
	c := &counted{f: start(b, func(c *Config) { c.DurableChannels, c.Store = []string{"/d/*"}, memstore.New().Conn() })}
	eventually(b, "the store", func() bool { return c.f.durable.journal.Delivered() > 0 })
	for range clients {
		k := c.f.ws().shake()
		k.SetReadDeadline(time.Time{})
		c.clients = append(c.clients, k)
		go io.CopyBuffer(c, struct{ io.Reader }{k.NetConn()}, make([]byte, 4096))
	}
	return c
}

// Write counts a byte that each message has once, and nothing else has.
func (c *counted) Write(p []byte) (int, error) {
	c.received.Add(int64(bytes.Count(p, []byte{0xc2})))
	return len(p), nil
}

// say sends a subscribe or an unsubscribe from each client, for one of so many channels.
func (c *counted) say(meta, prefix string, channels int, after uint64) {
	for i, k := range c.clients {
		name := fmt.Sprint(prefix, i%channels)
		var marks resume.Marks
		if after > 0 {
			marks.Add(name, resume.Mark{Position: after})
		}
		k.say(fmt.Sprintf(`[{"channel":"/meta/%s","clientId":"%%","subscription":%q,"ext":{%q:%s}}]`, meta, name, resume.Ext, marks.JSON()))
	}
}

func (c *counted) waitSubscribers(prefix string, channels, want int) {
	eventually(c.f.tb, "the subscribers", func() bool {
		n := 0
		for i := range channels {
			n += len(c.f.channels.clientsOf(fmt.Sprint(prefix, i)))
		}
		return n == want
	})
}

func (c *counted) publish(prefix string, channels, each int) {
	for i := range channels * each {
		if err := c.f.channel(fmt.Sprint(prefix, i%channels)).Publish(nil, fmt.Sprintf("°%096d", i)); err != nil {
			c.f.tb.Fatal(err)
		}
	}
}

// wait waits until each client has so many more messages.
func (c *counted) wait(each int, meanwhile func()) {
	want := int64(each * len(c.clients))
	for end := time.Now().Add(time.Minute); c.received.Load() < want; time.Sleep(200 * time.Microsecond) {
		meanwhile()
		if time.Now().After(end) {
			c.f.tb.Fatalf("%d of %d messages have come", c.received.Load(), want)
		}
	}
	c.received.Add(-want)
}

// BenchmarkDurableDelivery compares the processor time of a delivery with a position, to 1,000 subscribers, with that of
// one on a plain channel.
func BenchmarkDurableDelivery(b *testing.B) {
	c := newCounted(b, 1000)
	cost := func(prefix string) float64 {
		before := cpuTime()
		for range 30 {
			c.publish(prefix, 1, 1)
			c.wait(1, func() {})
		}
		return float64(cpuTime() - before)
	}
	for _, prefix := range []string{"/plain/", "/d/"} {
		c.say("subscribe", prefix, 1, 0)
		c.waitSubscribers(prefix, 1, len(c.clients))
		cost(prefix)
	}
	for b.Loop() {
		var ratios []float64
		for range 15 {
			ratios = append(ratios, cost("/d/")/cost("/plain/"))
		}
		b.Logf("durable to plain: %.2f", ratios)
		b.ReportMetric(testenv.Median(ratios), "durable/plain")
	}
}

// BenchmarkDurableCatchUp compares the time in which 5,000 clients catch up on 100 messages each with the time of
// sending them live, and the memory for that with the memory for ten times the backlog.
func BenchmarkDurableCatchUp(b *testing.B) {
	const channels = 50
	c := newCounted(b, 5000)
	leave := func() {
		c.say("unsubscribe", "/d/", channels, 0)
		c.waitSubscribers("/d/", channels, 0)
	}
	heap := func() float64 {
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		runtime.GC()
		metrics.Read(sample)
		return float64(sample[0].Value.Uint64())
	}
	peak := func(each int) (most float64) {
		after := c.f.durable.journal.Head()
		c.publish("/d/", channels, each)
		for range 2 { // the first time, the messages are encoded; that is the ring's memory
			most = 0
			before := heap()
			c.say("subscribe", "/d/", channels, after)
			c.wait(each, func() { most = max(most, heap()-before) })
			leave()
		}
		return most
	}
	for b.Loop() {
		var ratios []float64
		for range 5 {
			c.say("subscribe", "/d/", channels, 0)
			c.waitSubscribers("/d/", channels, len(c.clients))
			began := time.Now()
			c.publish("/d/", channels, 100)
			c.wait(100, func() {})
			live := time.Since(began)
			leave()

			after := c.f.durable.journal.Head()
			c.publish("/d/", channels, 100)
			began = time.Now()
			c.say("subscribe", "/d/", channels, after)
			c.wait(100, func() {})
			ratios = append(ratios, float64(time.Since(began))/float64(live))
			leave()
		}
		b.Logf("catching up to live: %.2f", ratios)
		b.ReportMetric(testenv.Median(ratios), "catch-up/live")
		b.ReportMetric(peak(100)/1e6, "MB-for-100")
		b.ReportMetric(peak(1000)/1e6, "MB-for-1000")
	}
}
