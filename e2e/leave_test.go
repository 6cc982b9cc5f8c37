//go:build e2e

package e2e

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A comet that was sent SIGTERM answers no publish with success that the
// subscribers at other comets do not get.
func TestLeavingCometPromisesNothingItDoesNotKeep(t *testing.T) {
	t.Parallel()
	c := cloud.New(t)
	comets := c.Comets(2)
	stays, leaves := comets[0], comets[1]

	listener := wire.New(t, stays.URL())
	listener.MustHandshake()
	listener.MustSubscribe("/leave/x")
	listener.Listen()

	reader := &delivery.Reader{Name: "the listener"}
	reader.BeginSession()
	read := 0
	reader.Source = func() {
		for _, m := range listener.Received()[read:] {
			read++
			reader.Hear(m.Data)
		}
	}

	w := wire.New(t, leaves.URL())
	w.MustHandshake()
	publisher := delivery.Start(t, delivery.Config{
		Name: "leaving", Publish: delivery.Through(w, "/leave/x"), Pause: time.Millisecond, OnFailure: delivery.End,
	})
	testenv.Until(t, proc.Patience, "100 messages are confirmed", func() bool { return len(publisher.Series().Confirmed) >= 100 })
	if status := leaves.Stop(proc.Patience); status != 0 {
		t.Errorf("the leaving comet ended with %d", status)
	}
	publisher.Stop()
	if err := reader.Await(t, publisher.Series()).ErrUnlessContinued(); err != nil {
		t.Error(err)
	}
}
