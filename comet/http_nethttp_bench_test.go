package comet

import (
	"fmt"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// BenchmarkWaitingClients reports the resident memory for a subscribed client that waits, with Serve ("comet") and
// with ServeHTTP ("mounted"). Garbage is collected first, so a busy process needs more.
//
//	go test -run '^$' -bench WaitingClients -benchtime 1x ./comet
func BenchmarkWaitingClients(b *testing.B) {
	const n = 5000
	measure := func(b *testing.B, role string, enter func(*process)) {
		for range b.N {
			p := startProcess(b, role)
			p.ask("free")
			before := p.ask("resident")
			enter(p)
			p.ask("free")
			p.ask("free") // pools are emptied by the second collection
			b.ReportMetric(float64(p.ask("resident")-before)/n, "B/client")
		}
	}
	for _, role := range []string{"comet", "mounted"} {
		b.Run(role+"/polls", func(b *testing.B) {
			measure(b, role, func(p *process) {
				clients := newPollers(b, fmt.Sprint("127.0.0.1:", p.port), n)
				each(b, clients, func(_ int, c *benchPoller) error { return c.send(connectBody) })
				testenv.Until(b, time.Minute, "held connects", func() bool { return p.ask("held") == n })
			})
		})
		b.Run(role+"/sockets", func(b *testing.B) {
			measure(b, role, func(p *process) { gather(b, p.port, n, true) })
		})
	}
}
