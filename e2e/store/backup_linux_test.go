//go:build e2e && full

package store

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/storetest"
)

var backupRounds = flag.Int("backup-rounds", 0, "measure backups and restores, so many times")

func urlsOf(nodes []*node) string {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, "nats://"+n.addr)
	}
	return strings.Join(urls, ",")
}

// runCommand runs a command of comet, and returns its time in seconds and its peak memory in MiB.
func runCommand(t *testing.T, args ...string) (seconds, memory float64) {
	t.Helper()
	began := time.Now()
	p := proc.Start(t, proc.Spec{Name: args[0], Path: proc.Program(t, "comet"), Args: args, Env: []string{"HALLEY_OORT_SECRET=former"}})
	// The usage that the system reports at the end would include this process's memory.
	for pace := time.Tick(10 * time.Millisecond); !p.Ended(); <-pace {
		status, _ := os.ReadFile(fmt.Sprint("/proc/", p.PID(), "/status"))
		_, peak, _ := strings.Cut(string(status), "VmHWM:")
		_, _ = fmt.Sscan(peak, &memory) // a process that has just ended has none
	}
	if status := p.Wait(proc.Patience); status != 0 {
		t.Fatalf("%v has the status %d", args, status)
	}
	return time.Since(began).Seconds(), memory / 1024
}

// fillWithOrders appends messages of 200 bytes on 50 channels.
func fillWithOrders(t *testing.T, nodes []*node, messages int) []*node {
	t.Run("fill", func(t *testing.T) {
		s, random := connect(t, nodes, "former").(store.Batcher), rand.New(rand.NewPCG(1, 2))
		var entries []store.Entry
		for i := 0; i < messages || len(entries) > 0; {
			for ; i < messages && len(entries) < 1000; i++ {
				message := fmt.Appendf(nil, `{"data":{"n":"%09d","id":"%016x%016x","text":"%-131s"}}`, i, random.Uint64(), random.Uint64(),
					strings.Repeat("the order has left the warehouse ", 3))
				entries = append(entries, store.Entry{Record: store.Record{Channel: fmt.Sprint("/d/", i%50), Message: message, Origin: "comet1"}})
			}
			positions, _, err := s.AppendBatch(t.Context(), entries)
			must(t, err)
			entries = entries[len(positions):]
		}
	})
	return nodes
}

// NATS reports a restore as done when only the leader has it, and the store would then wait for that node.
func TestEachNodeOfThreeHasARestoredLog(t *testing.T) {
	const messages = 50_000
	file, from := filepath.Join(t.TempDir(), "backup"), fillWithOrders(t, startNodes(t, t.TempDir()), messages)
	runCommand(t, "store-backup", from[0].dir, file)
	old := connect(t, from, "former")
	start := storetest.Span(t, old).Start
	want := storetest.ReadAll(t, old, start, "/d/7")
	nodes := startNodes(t, t.TempDir(), t.TempDir(), t.TempDir())
	for _, victim := range nodes {
		runCommand(t, "store-restore", "--replace", urlsOf(nodes), file)
		for _, n := range nodes {
			n.Signal(syscall.SIGSTOP)
		}
		for _, n := range nodes {
			size := int64(0)
			blocks, _ := filepath.Glob(filepath.Join(n.dir, logBlocks))
			for _, path := range blocks {
				info, err := os.Stat(path)
				must(t, err)
				size += info.Size()
			}
			if size < 200*messages {
				t.Errorf("%s has only %d bytes", n.name, size)
			}
			n.Signal(syscall.SIGCONT)
		}
		victim.Kill()
		t.Run("without "+victim.name, func(t *testing.T) {
			storetest.Same(t, "the log", storetest.ReadAll(t, connect(t, nodes, "former"), start, "/d/7"), want)
		})
		victim.start(t)
		healthy(t, nodes...)
	}
	for _, n := range nodes {
		if _, err := os.Stat(filepath.Join(n.dir, "damaged")); err == nil {
			t.Errorf("%s has found damage", n.name)
		}
	}
}

// TestBackupTimes prints what backups and restores take, while a comet publishes to the store that is backed up.
func TestBackupTimes(t *testing.T) {
	if *backupRounds == 0 {
		t.Skip("a measurement; it needs -backup-rounds")
	}
	sizes, results, names := []int{200_000, 2_000_000}, map[string][]float64{}, []string{}
	sources := map[int][]*node{}
	for _, size := range sizes {
		sources[size] = fillWithOrders(t, startNodes(t, t.TempDir()), size)
	}
	for range *backupRounds {
		for _, size := range sizes {
			t.Run(fmt.Sprint(size), func(t *testing.T) {
				measureBackups(t, sources[size], func(what string, value float64) {
					name := fmt.Sprint(size, " messages: ", what)
					if results[name] = append(results[name], value); !slices.Contains(names, name) {
						names = append(names, name)
					}
				})
			})
		}
	}
	for _, name := range names {
		all := slices.Sorted(slices.Values(results[name]))
		t.Logf("%s: %.1f (%.1f to %.1f)", name, all[len(all)/2], all[0], all[len(all)-1])
	}
}

func measureBackups(t *testing.T, single []*node, note func(string, float64)) {
	file, mostMemory := filepath.Join(t.TempDir(), "backup"), 0.0
	timed := func(what string, args ...string) {
		seconds, memory := runCommand(t, args...)
		note(what+", s", seconds)
		mostMemory = max(mostMemory, memory)
	}
	backUp := func(what string, nodes []*node) {
		t.Run(what, func(t *testing.T) {
			publisher := connect(t, nodes, "former")
			storetest.Span(t, publisher)
			longest := measurePublishes(t, publisher, func() { timed(what, "store-backup", urlsOf(nodes), file) })
			note(what+": longest publish, ms", longest.Seconds()*1000)
		})
	}
	backUp("backup of one node", single)
	info, err := os.Stat(file)
	must(t, err)
	note("file, MB", float64(info.Size())/1e6)
	timed("check", "store-check", file)
	folder := t.TempDir()
	timed("restore into a stopped directory", "store-restore", folder, file)
	timed("backup of a stopped directory", "store-backup", folder, file)
	three := startNodes(t, t.TempDir(), t.TempDir(), t.TempDir())
	healthy(t, three...)
	timed("restore into three nodes", "store-restore", urlsOf(three), file)
	backUp("backup of three nodes", three)
	timed("restore with --replace into three nodes", "store-restore", "--replace", urlsOf(three), file)
	note("peak memory of a command, MiB", mostMemory)
}
