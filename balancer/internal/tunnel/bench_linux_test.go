package tunnel

import (
	"io"
	"runtime"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// startPlain starts a tunnel over TCP, and returns the ends of its client and its comet.
func startPlain(b *testing.B, loop *eventloop.Loop) (client, comet peer) {
	ours, client := testenv.TCPPair(b)
	theirs, comet := testenv.TCPPair(b)
	o := &owner{ended: make(chan CloseReason, 1)}
	Open(Sides{
		Client: ours, Comet: theirs, ClientSocket: ours, CometSocket: theirs,
		Release: func() {}, OnAdopted: func() func() { return func() {} },
	}, time.Minute, o).Start(loop, Preamble{})
	b.Cleanup(func() { client.Close(); comet.Close(); <-o.ended })
	return client, comet
}

// eachDriver runs a benchmark with an event loop and with goroutines. exchange sends one message each way.
func eachDriver(b *testing.B, run func(b *testing.B, loop *eventloop.Loop, exchange func(client, comet peer))) {
	up, down, buf := text("hello"), answer("hello"), make([]byte, 64)
	exchange := func(client, comet peer) {
		client.Write(up)
		io.ReadFull(comet, buf[:len(up)])
		comet.Write(down)
		if _, err := io.ReadFull(client, buf[:len(down)]); err != nil {
			panic(err)
		}
	}
	b.Run("loop", func(b *testing.B) { run(b, startLoops(b).Next(), exchange) })
	b.Run("goroutines", func(b *testing.B) { run(b, nil, exchange) })
}

func BenchmarkRoundTrip(b *testing.B) {
	eachDriver(b, func(b *testing.B, loop *eventloop.Loop, exchange func(client, comet peer)) {
		client, comet := startPlain(b, loop)
		b.ReportAllocs()
		for b.Loop() {
			exchange(client, comet)
		}
	})
}

// BenchmarkIdle reports the memory of an idle tunnel, including the benchmark's own ends. Use -benchtime 500x.
func BenchmarkIdle(b *testing.B) {
	measure := func() (m runtime.MemStats) {
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return m
	}
	eachDriver(b, func(b *testing.B, loop *eventloop.Loop, exchange func(client, comet peer)) {
		before, n := measure(), 0.0
		for b.Loop() {
			if n < 500 { // descriptors are limited
				exchange(startPlain(b, loop))
				n++
			}
		}
		after := measure()
		b.ReportMetric((float64(after.HeapAlloc)-float64(before.HeapAlloc))/n, "heap-B/tunnel")
		b.ReportMetric((float64(after.StackInuse)-float64(before.StackInuse))/n, "stack-B/tunnel")
	})
}
