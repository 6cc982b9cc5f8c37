//go:build e2e && full

package store

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/internal/test/storetest"
)

var eraseRounds = flag.Int("erase-rounds", 0, "measure erasures, so many times")

// startStore returns a store with an empty log.
func startStore(t *testing.T, size int, kind cloud.LogKind) []*node {
	nodes := startNodes(t, []string{t.TempDir(), t.TempDir(), t.TempDir()}[:size]...)
	kind.Create(t, nodes[0].addr, "former", func() { storetest.Span(t, connect(t, nodes, "former")) })
	healthy(t, nodes...)
	return nodes
}

func TestErasedMessagesAreInNoFile(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint("nodes=", size), func(t *testing.T) {
			cloud.ForEachLogKind(t, func(t *testing.T, kind cloud.LogKind) { eraseUnderTraffic(t, size, kind) })
		})
	}
}

func eraseUnderTraffic(t *testing.T, size int, kind cloud.LogKind) {
	nodes := startStore(t, size, kind)
	s, traces := connect(t, nodes, "former"), []string{"secret-text", "secret-sender", "secret-room"}
	for i, r := range []store.Record{{Channel: "/p/0", User: "secret-sender"}, {Channel: "/secret-room"}} {
		r.Message = []byte(`{"data":"secret-text"}`)
		if key := sha256.Sum256([]byte(fmt.Sprint(i))); kind == cloud.Unpacked { // A pack keeps the key of a message that may still be repeated.
			traces = append(traces, base64.RawURLEncoding.EncodeToString(key[:18]))
		}
		_, err := s.Append(t.Context(), fmt.Sprint(i), r)
		must(t, err)
	}
	tr := startTraffic(t, nodes, "former")
	tr.flows(t, "the start")
	search := func(isWanted bool) {
		for _, n := range nodes {
			for _, text := range traces {
				if files := storetest.FilesWith(n.dir, text); (files != nil) != isWanted {
					t.Errorf("%q is in these files of %s: %q", text, n.name, files)
				}
			}
		}
	}
	search(true)
	runCommand(t, "store-erase", urlsOf(nodes), "--user", "secret-sender", "--channel", "/secret-room")
	search(false)
	tr.flows(t, "an erasure")
	tr.stop()
	if _, failed := tr.counts(); failed > 0 {
		t.Errorf("%d publishes have failed", failed)
	}
	for i, comet := range tr.comets { // The first followers have had the erased messages.
		tr.followers[i] = storetest.Follow(t, comet, tr.start, nil)
	}
	tr.audit(t)
}

// TestEraseTimes prints what an erasure takes, and what a publisher sees of it. Each message is a record of its own, as it is when
// they are published one by one. The log named full has reached the default limit on size. Each round erases one message in fifty.
func TestEraseTimes(t *testing.T) {
	if *eraseRounds == 0 {
		t.Skip("a measurement; it needs -erase-rounds")
	}
	for _, length := range []string{"100000", "1000000", "full"} {
		for _, kind := range []cloud.LogKind{cloud.Packed, cloud.Unpacked} {
			t.Run(length+"/"+string(kind), func(t *testing.T) {
				messages, err := strconv.Atoi(length)
				if isFull := err != nil; isFull {
					messages = jetstream.DefaultMaxBytes / kind.StoredSize(orderOf(0))
				}
				file, _ := cloud.Backup{Messages: messages, Kinds: []cloud.LogKind{kind}, Message: orderOf}.Write(t)
				for _, size := range []int{1, 3} {
					t.Run(fmt.Sprint("nodes=", size), func(t *testing.T) { measureErasures(t, size, file, messages) })
				}
			})
		}
	}
}

// orderChannel returns one of 50 channels, whose names have the same length.
func orderChannel(i int) string { return fmt.Sprintf("/d/%02d", i%50) }

// orderOf returns a message of about 200 bytes.
func orderOf(i int) store.Record {
	const text = "the order has left the warehouse the order has left the warehouse the order has left the warehouse today"
	channel := orderChannel(i)
	message := fmt.Appendf(nil, `{"channel":%q,"data":{"n":"%09d","id":"%016x%016x","text":%q}}`, channel, i, rand.Uint64(), rand.Uint64(), text)
	return store.Record{Channel: channel, Message: message}
}

func measureErasures(t *testing.T, size int, file string, messages int) {
	nodes := startNodes(t, []string{t.TempDir(), t.TempDir(), t.TempDir()}[:size]...)
	healthy(t, nodes...)
	runCommand(t, "store-restore", urlsOf(nodes), file)
	healthy(t, nodes...)
	unix.Sync() // The erasure must not wait for the disk to take what the test has written.
	publisher := connect(t, nodes, "former")
	storetest.Append(t, publisher, "/p", "the first publish also connects")
	sumCPU := func() (seconds float64) {
		for _, n := range nodes {
			seconds += n.measureUsage(t).seconds
		}
		return seconds
	}
	for round := range *eraseRounds {
		channel, before := orderChannel(round), sumCPU()
		text := fmt.Sprintf(`"channel":%q`, channel)
		var seconds, memory float64
		longest, failed := measureLongestPublish(t, publisher, func() {
			seconds, memory = runCommand(t, "store-erase", urlsOf(nodes), "--channel", channel)
			healthy(t, nodes...) // The last node may still be returning.
		})
		t.Logf("ERASE among %d messages: the longest publish took %.2f s, and %d failed; the command took %.1f s and %.0f MiB, and the nodes %.1f s of CPU time",
			messages, longest.Seconds(), failed, seconds, memory, sumCPU()-before)
		if failed > 0 {
			t.Errorf("%d publishes have failed", failed)
		}
		for _, n := range nodes {
			if files := storetest.FilesWith(n.dir, text); files != nil {
				t.Errorf("%s is in these files of %s: %q", text, n.name, files)
			}
		}
	}
}

// measureLongestPublish publishes with the patience of a comet, while do runs. A publish that fails counts with the time that it took.
func measureLongestPublish(t *testing.T, s store.Store, do func()) (longest time.Duration, failed int) {
	ctx, stop := context.WithCancel(t.Context())
	var publisher sync.WaitGroup
	defer publisher.Wait() // do may end the test.
	defer stop()
	publisher.Go(func() {
		for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
			began := time.Now()
			patience, cancel := context.WithTimeout(t.Context(), 8*time.Second)
			if _, err := s.Append(patience, "", store.Record{Channel: "/p", Message: []byte("{}")}); err != nil {
				t.Log("a publish has failed:", err)
				failed++
			}
			longest = max(longest, time.Since(began))
			cancel()
		}
	})
	do()
	stop()
	publisher.Wait()
	return longest, failed
}
