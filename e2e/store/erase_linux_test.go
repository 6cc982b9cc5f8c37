//go:build e2e && full

package store

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet/store"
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

func TestErasedMessagesAreInNoFileOfThreeNodes(t *testing.T) {
	cloud.ForEachLogKind(t, func(t *testing.T, kind cloud.LogKind) {
		nodes := startStore(t, 3, kind)
		s, traces := connect(t, nodes, "former"), []string{"secret-text", "secret-sender", "secret-room"}
		for i, r := range []store.Record{{Channel: "/p/0", User: "secret-sender"}, {Channel: "/secret-room"}} {
			r.Message = []byte(`{"data":"secret-text"}`)
			key := sha256.Sum256([]byte(fmt.Sprint(i)))
			traces = append(traces, map[bool]string{true: string(key[:16]), false: base64.RawURLEncoding.EncodeToString(key[:18])}[kind == cloud.Packed])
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
		for i, comet := range tr.comets { // The first followers have had the erased messages.
			tr.followers[i] = storetest.Follow(t, comet, tr.start, nil)
		}
		tr.audit(t)
	})
}

// TestEraseTimes prints what an erasure takes, and what a publisher sees of it.
func TestEraseTimes(t *testing.T) {
	if *eraseRounds == 0 {
		t.Skip("a measurement; it needs -erase-rounds")
	}
	for _, messages := range []int{200_000, 2_000_000} {
		for _, size := range []int{1, 3} {
			for _, kind := range []cloud.LogKind{cloud.Packed, cloud.Unpacked} {
				t.Run(fmt.Sprintf("%d/nodes=%d/%s", messages, size, kind), func(t *testing.T) {
					nodes := startStore(t, size, kind)
					fillWithOrders(t, nodes, messages)
					publisher := connect(t, nodes, "former")
					for round := range *eraseRounds {
						storetest.Span(t, publisher)
						var seconds, memory float64
						pause, failed := measurePause(t, publisher, func() {
							seconds, memory = runCommand(t, "store-erase", urlsOf(nodes), "--channel", fmt.Sprint("/d/", round))
						})
						t.Logf("ERASE %.1f s and %.0f MiB; nothing was confirmed for %.1f s, and %d publishes failed", seconds, memory, pause.Seconds(), failed)
					}
				})
			}
		}
	}
}

// measurePause publishes with the patience of a comet, while do runs.
func measurePause(t *testing.T, s store.Store, do func()) (longest time.Duration, failed int) {
	ctx, stop := context.WithCancel(t.Context())
	var publisher sync.WaitGroup
	publisher.Go(func() {
		for confirmed, pace := time.Now(), time.Tick(20*time.Millisecond); ctx.Err() == nil; <-pace {
			patience, cancel := context.WithTimeout(t.Context(), 8*time.Second)
			if _, err := s.Append(patience, "", store.Record{Channel: "/p", Message: []byte("{}")}); err != nil {
				failed++
			} else {
				longest, confirmed = max(longest, time.Since(confirmed)), time.Now()
			}
			cancel()
		}
	})
	do()
	stop()
	publisher.Wait()
	return longest, failed
}
