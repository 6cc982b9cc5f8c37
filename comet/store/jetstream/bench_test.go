package jetstream

import (
	"crypto/rand"
	"fmt"
	"sync"
	"testing"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// BenchmarkAppend compares confirmed appends a second with those of a bare NATS client, which sends message ids too. They
// take turns on the same stream of a listening node. An operation is one turn of each.
func BenchmarkAppend(b *testing.B) {
	node := engine.Config{Dir: b.TempDir(), Listen: testenv.Addr(b), Secrets: secrets}
	startEngine(b, node)
	s := open(b, remote("nats://"+node.Listen))
	_, api := operator(b, s)
	r := store.Record{Channel: "/orders/new", Message: make([]byte, 200), Origin: "comet-1"}
	ours := func() error { _, err := s.Append(b.Context(), rand.Text(), r); return err }
	bare := func() error {
		_, err := api.Publish(b.Context(), s.names.Log+"orders.new", r.Message, js.WithMsgID(rand.Text()))
		return err
	}
	const perTurn = 256
	for _, publishers := range []int{1, 64} {
		turn := func(publish func() error) time.Duration {
			began := time.Now()
			var running sync.WaitGroup
			for range publishers {
				running.Go(func() {
					for range perTurn / publishers {
						if err := publish(); err != nil {
							b.Error(err)
						}
					}
				})
			}
			running.Wait()
			return time.Since(began)
		}
		b.Run(fmt.Sprint("publishers=", publishers), func(b *testing.B) {
			var oursTook, bareTook time.Duration
			for b.Loop() {
				oursTook += turn(ours)
				bareTook += turn(bare)
			}
			b.ReportMetric(float64(b.N*perTurn)/oursTook.Seconds(), "appends/s")
			b.ReportMetric(float64(b.N*perTurn)/bareTook.Seconds(), "bare/s")
			b.ReportMetric(bareTook.Seconds()/oursTook.Seconds(), "ratio")
		})
	}
}
