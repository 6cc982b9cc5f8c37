//go:build e2e

// Package syncs runs `comet store` under strace, which delays the syncs of its log or kills it between two writes.
package syncs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { proc.Main(m) }

const (
	secret    = "the secret of the cloud"
	syncDelay = 300 * time.Millisecond
)

// node is one `comet store`.
type node struct {
	*proc.Process
	dir  string
	args []string
}

// startStore returns the nodes of a store whose log has a record, and a connection to them.
func startStore(t *testing.T, size int, kind cloud.LogKind) (nodes []*node, s *jetstream.Store) {
	testenv.Need(t, "strace")
	cfg := jetstream.DefaultConfig()
	cfg.Secrets = []string{secret}
	var all []string
	for i := range size {
		name, addr, dir := fmt.Sprint("n", i), testenv.Addr(t), t.TempDir()
		nodes = append(nodes, &node{dir: dir, args: []string{proc.Program(t, "comet"), "store", "--listen", addr, "--store-dir", dir, "--name", name}})
		all, cfg.URLs = append(all, name+"="+testenv.Addr(t)), append(cfg.URLs, "nats://"+addr)
	}
	for _, n := range nodes {
		if size > 1 {
			n.args = append(n.args, "--store-nodes", strings.Join(all, ","))
		}
		n.start(t)
	}
	s, err := jetstream.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	kind.Create(t, strings.TrimPrefix(cfg.URLs[0], "nats://"), secret, func() {
		running.Go(func() { s.Run(t.Context()) })
		storetest.Append(t, s, "/first", "first")
	})
	return nodes, s
}

func (n *node) start(t *testing.T, wrapper ...string) {
	command := slices.Concat(wrapper, n.args)
	n.Process = proc.Start(t, proc.Spec{Name: "store", Path: command[0], Args: command[1:], Env: []string{"HALLEY_OORT_SECRET=" + secret}})
}

// restartWithFault injects a fault into some system calls, but only for the blocks in the folder that matches a pattern.
func (n *node) restartWithFault(t *testing.T, folder, calls, fault string) {
	var paths []string
	testenv.Until(t, storetest.Patience, "a block in "+folder, func() bool {
		paths, _ = filepath.Glob(filepath.Join(n.dir, "jetstream", folder, "*.blk"))
		return len(paths) > 0
	})
	n.Stop(storetest.Patience)
	strace := []string{"strace", "-D", "-f", "-o", os.DevNull, "-e", "trace=" + calls, "-e", "inject=" + calls + ":" + fault}
	for block := range 20 { // Raft begins a new one after each snapshot
		strace = append(strace, "-P", filepath.Join(filepath.Dir(paths[0]), fmt.Sprint(block+1, ".blk")))
	}
	n.start(t, strace...)
}

const logFolder = "$G/streams/*/msgs"

// appendList appends n records on a channel of their own, and calls confirmed with each answer.
func appendList(t *testing.T, s store.Batcher, channel string, n int, confirmed func()) (kept []store.Record) {
	ctx, cancel := context.WithTimeout(t.Context(), storetest.Patience)
	defer cancel()
	var entries []store.Entry
	for i := range n {
		entries = append(entries, store.Entry{Key: fmt.Sprint(channel, " ", i), Record: store.Record{Channel: channel, Message: fmt.Appendf(nil, `{"data":%d}`, i)}})
	}
	for len(kept) < n {
		positions, _, err := s.AppendBatch(ctx, entries[len(kept):])
		if err != nil {
			t.Errorf("%s, after %d records: %v", channel, len(kept), err)
			break
		}
		confirmed()
		for _, position := range positions {
			r := entries[len(kept)].Record
			r.Position = position
			kept = append(kept, r)
		}
	}
	return kept
}

// checkNothingPrecedesTheSync fails if a publisher or a reader learns of a record in less time than a sync takes.
func checkNothingPrecedesTheSync(t *testing.T, s *jetstream.Store, kind cloud.LogKind) {
	storetest.Append(t, s, "/first", "again") // the store is back
	cases := []struct{ callers, records int }{{1, 1}, {1, 100}, {30, 1}}
	if kind == cloud.Packed {
		cases = append(cases, struct{ callers, records int }{1, natslog.MaxBatchRecords}) // Only so many make a batch of packs.
	}
	for _, c := range cases {
		end, began := storetest.Span(t, s).End, time.Now()
		notTooEarly := func(what string) {
			if took := time.Since(began); took < syncDelay {
				t.Errorf("%+v: %s after %v", c, what, took)
			}
		}
		var all sync.WaitGroup
		for what, seen := range map[string]func() bool{
			"the end has moved": func() bool { return storetest.Span(t, s).End > end },
			"a record is read":  func() bool { return len(storetest.ReadAll(t, s, end, "/**")) > 0 },
		} {
			all.Go(func() {
				testenv.Until(t, storetest.Patience, what, seen)
				notTooEarly(what)
			})
		}
		follower := storetest.Follow(t, s, end, nil)
		for i := range c.callers {
			all.Go(func() {
				appendList(t, s, fmt.Sprintf("/%d/%d", end, i), c.records, func() { notTooEarly("a confirmation") })
			})
		}
		follower.Wait(t, 1)
		notTooEarly("a record is delivered")
		all.Wait()
		if kept := len(storetest.ReadAll(t, s, end, "/**")); kept != c.callers*c.records {
			t.Errorf("%+v: %d records are kept", c, kept)
		}
		if used := storetest.Span(t, s).End - end; kind == cloud.Unpacked && used != uint64(c.callers*c.records) {
			t.Errorf("%+v: %d positions are used", c, used)
		}
	}
}

func delaySyncs(t *testing.T, n *node, folder string) {
	n.restartWithFault(t, folder, "fsync,fdatasync", fmt.Sprint("delay_enter=", syncDelay.Microseconds()))
}

func TestNothingPrecedesTheSyncOfOneNode(t *testing.T) {
	t.Parallel()
	nodes, s := startStore(t, 1, cloud.Packed) // The restart with slow syncs would pack any other log.
	delaySyncs(t, nodes[0], logFolder)
	checkNothingPrecedesTheSync(t, s, cloud.Packed)
}

func TestKillWithinAListLosesAndDoublesNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind            cloud.LogKind
		messages, write int // strace counts the writes of each thread
		isBatch         bool
	}{
		"in the first packs of an older log": {cloud.Unpacked, natslog.MaxBatchRecords, 2, true},
		"in a batch of packs":                {cloud.Packed, natslog.MaxBatchRecords, 2, true},
		"between two packs":                  {cloud.Packed, (natslog.MinBatchAlone - 1) * pack.Stride, 2, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes, s := startStore(t, 1, c.kind)
			n := nodes[0]
			n.restartWithFault(t, logFolder, "pwrite64", fmt.Sprint("signal=KILL:when=", c.write))
			end := storetest.Span(t, s).End
			kept := make(chan []store.Record, 1)
			go func() { kept <- appendList(t, s, "/list", c.messages, func() {}) }()
			n.Wait(storetest.Patience)
			if staged, _ := filepath.Glob(filepath.Join(n.dir, "jetstream/$G/streams/*/batches/*")); (len(staged) > 0) != c.isBatch {
				t.Errorf("the node was killed with the staged batches %q, want a batch: %t", staged, c.isBatch)
			}
			n.start(t)
			want := <-kept
			storetest.Same(t, "the log", storetest.ReadAll(t, s, end, "/**"), want)
			if _, err := os.Stat(filepath.Join(n.dir, "damaged")); err == nil {
				t.Error("the node takes its files for damaged")
			}
		})
	}
}
