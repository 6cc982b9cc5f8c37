// Package schedule ends a run of `comet chaos` when it has caught up.
//
// A run fails if its deliveries lag when it ends. How long they lag after a fault depends on the machine, above all on
// other tests that write to the store's disk. So a test starts a long run, and interrupts it once it has caught up.
package schedule

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	patience = time.Minute
	// maxLag is half of the lag at which `comet chaos` counts a client as stalled.
	maxLag     = 500 * time.Millisecond
	pollMillis = 200
)

// Schedule says when the messages of a run are due. The rooms take turns.
type Schedule struct {
	run      *proc.Process
	began    time.Time
	rooms    int
	interval time.Duration
}

// AwaitStart waits until a run begins to publish, with these values of --rooms and --rate. Call it right after starting the run.
func AwaitStart(tb testing.TB, run *proc.Process, rooms, rate int) Schedule {
	tb.Helper()
	testenv.Until(tb, patience, "comet chaos publishes", func() bool { return strings.Contains(run.Log(), "publishing for") })
	return Schedule{run: run, began: time.Now(), rooms: rooms, interval: time.Second / time.Duration(rate)}
}

// End interrupts the run as soon as a subscriber gets the messages of all rooms on time. probe is a client without a session.
func (s Schedule) End(tb testing.TB, probe *wire.Client) {
	tb.Helper()
	defer probe.Close()
	proc.Until(tb, patience, "all rooms have caught up", func() error {
		if err := poll(tb, probe); err != nil {
			probe.ClientID = "" // The last fault may still end a session.
			return err
		}
		if lags := s.lags(probe.Received()); slices.Max(lags) > maxLag {
			return fmt.Errorf("their next messages are overdue by %v", lags)
		}
		return nil
	})
	s.run.Signal(syscall.SIGINT)
}

// poll fetches messages, after subscribing to all rooms if the probe has no session.
func poll(tb testing.TB, probe *wire.Client) error {
	if probe.ClientID == "" {
		if err := failure(probe.Handshake()); err != nil {
			return err
		}
		if err := failure(probe.Subscribe("/chaos/**")); err != nil {
			return err
		}
	}
	return failure(probe.Connect(tb.Context(), pollMillis))
}

func failure(reply wire.Message, err error) error {
	if err == nil && !reply.Successful {
		return fmt.Errorf("%s failed with %q", reply.Channel, reply.Error)
	}
	return err
}

// lags returns for each room how long its next message has been due.
func (s Schedule) lags(received []wire.Message) []time.Duration {
	next := make([]int, s.rooms)
	for _, m := range received {
		fields := strings.Split(string(m.Data), "-") // see crowd.Marks
		room, _ := strconv.Atoi(fields[1])
		number, _ := strconv.Atoi(fields[2])
		next[room] = max(next[room], number+1)
	}
	lags := make([]time.Duration, s.rooms)
	for room, number := range next {
		due := s.began.Add(time.Duration(number*s.rooms+room) * s.interval)
		lags[room] = time.Since(due).Round(time.Millisecond)
	}
	return lags
}
