//go:build e2e && full

package store

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var (
	fullLog = flag.String("full-log", "", "measure with a log of 1 GiB in this `directory`, which is filled if it is missing or empty")
	program = flag.String("program", "", "with -full-log: the `comet` that runs the store, instead of this tree's")
)

const (
	logChannels = 100_000
	logRecords  = 2_100_000
)

// TestReturnsToAFullLog prints what it costs when clients return to quiet channels, near the old end of a full log. For
// each line, the node has just started, and none of its files is in the page cache.
func TestReturnsToAFullLog(t *testing.T) {
	if *fullLog == "" {
		t.Skip("a measurement; it needs -full-log")
	}
	if found, _ := os.ReadDir(*fullLog); len(found) == 0 {
		t.Run("fill", fillLog)
	}
	if *program == "" {
		*program = proc.Program(t, "comet")
	}
	for _, clients := range []int{1, 30} {
		t.Run(fmt.Sprint(clients, " clients"), func(t *testing.T) { measureReturns(t, clients) })
	}
}

// fillLog writes through a NATS that does not sync, which is many times faster.
func fillLog(t *testing.T) {
	fast, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true, JetStream: true, StoreDir: *fullLog})
	must(t, err)
	fast.Start()
	defer fast.Shutdown()
	cfg := jetstream.DefaultConfig()
	cfg.Engine = fast
	s, err := jetstream.New(cfg)
	must(t, err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go s.Run(ctx)
	storetest.Span(t, s)
	conn, err := nats.Connect("", nats.InProcessServer(fast))
	must(t, err)
	defer conn.Close()
	message := fmt.Appendf(nil, `{"data":"%450s"}`, "")
	for i := range logRecords {
		subject := fmt.Sprint("halley.default.log.d.", i%logChannels)
		if i%2000 < 1999 {
			err = conn.Publish(subject, message)
		} else {
			_, err = conn.Request(subject, message, storetest.Patience)
		}
		must(t, err)
	}
}

func measureReturns(t *testing.T, clients int) {
	n, began := &node{name: "n", addr: testenv.Addr(t), secret: "former"}, time.Now()
	n.Process = proc.Start(t, proc.Spec{
		Name: n.name, Path: *program, Args: []string{"store", "--listen", n.addr, "--store-dir", *fullLog},
		Env: []string{"HALLEY_OORT_SECRET=former"},
	})
	defer n.Stop(proc.Patience)
	proc.Until(t, 5*time.Minute, "the node", func() error { return n.check(t) })
	t.Logf("the start takes %.1f s, and %.2f s of processor time", time.Since(began).Seconds(), n.measureUsage(t).seconds)
	reader, publisher := connect(t, []*node{n}, "former"), connect(t, []*node{n}, "former")
	storetest.Append(t, publisher, "/live", began.String())
	after := storetest.Span(t, reader).Start + logChannels // Positions jump at each start, so this cannot count from the end.
	usual := measurePublishes(t, publisher, func() { <-time.After(time.Second) })
	dropFromCache(t, filepath.Join(*fullLog, logBlocks))

	before, began := n.measureUsage(t), time.Now()
	longest := measurePublishes(t, publisher, func() {
		var running sync.WaitGroup
		turns := make(chan struct{}, 4) // as in one comet
		for i := range clients {
			turns <- struct{}{}
			running.Go(func() {
				defer func() { <-turns }()
				if got := storetest.ReadAll(t, reader, after, fmt.Sprint("/d/", 3001*i)); len(got) < 18 {
					t.Errorf("only %d records", len(got))
				}
			})
		}
		running.Wait()
	})
	used := n.measureUsage(t)
	t.Logf("caught up in %.2f s; longest publish %v (before: %v); the node used %.2f s, read %.0f MB, and its peak memory is %.0f MB",
		time.Since(began).Seconds(), longest, usual, used.seconds-before.seconds, (used.read-before.read)/1e6, used.peak/1e6)
}

// measurePublishes returns the longest that an append has taken during some work.
func measurePublishes(t *testing.T, s store.Store, work func()) time.Duration {
	done := make(chan struct{})
	go func() { defer close(done); work() }()
	var waits []time.Duration
	for {
		began := time.Now()
		_, err := s.Append(t.Context(), "", store.Record{Channel: "/live", Message: []byte("{}")})
		must(t, err)
		waits = append(waits, time.Since(began))
		select {
		case <-done:
			return slices.Max(waits).Round(100 * time.Microsecond)
		case <-time.After(2 * time.Millisecond):
		}
	}
}

func dropFromCache(t *testing.T, files string) {
	paths, _ := filepath.Glob(files)
	for _, path := range paths {
		f, err := os.Open(path)
		must(t, err)
		must(t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
		f.Close()
	}
}

// usage is a process's processor time, the bytes that it has read, and the most bytes that it has had in memory.
type usage struct{ seconds, read, peak float64 }

func (n *node) measureUsage(t *testing.T) usage {
	field := func(file, label string, index int) (value float64) {
		text, err := os.ReadFile(fmt.Sprint("/proc/", n.PID(), "/", file))
		must(t, err)
		_, rest, _ := strings.Cut(string(text), label)
		_, err = fmt.Sscan(strings.Fields(rest)[index], &value)
		must(t, err)
		return value
	}
	return usage{(field("stat", ")", 11) + field("stat", ")", 12)) / 100, field("io", "rchar:", 0), 1024 * field("status", "VmHWM:", 0)}
}
