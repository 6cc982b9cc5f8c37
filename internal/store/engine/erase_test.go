package engine

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestErasureWaitsWhileANodeIsBehindOrHasAFormerLog(t *testing.T) {
	t.Parallel()
	cfg, present := stoppedNodeWith(t, "first"), natslog.Erasure{Stream: defaultLog.Stream, First: 101, UpTo: 101}
	e, _ := mustStart(t, cfg)
	for _, c := range []struct {
		request      natslog.Erasure
		folder, want string
	}{
		{natslog.Erasure{Stream: "halley-other"}, "other", errBehind.Error()},
		{natslog.Erasure{Stream: present.Stream, First: 101, UpTo: 102}, "other", errBehind.Error()},
		{natslog.Erasure{Stream: present.Stream, First: 102, UpTo: 101}, "other", errBehind.Error()},
		{present, streamsDir + "/." + present.Stream, "of a deleted stream"},
		{present, raftDir + "/S-R3F-former", "of a deleted stream"},
		{present, raftDir + "/" + metaGroup, ""},
	} {
		folder := filepath.Join(cfg.Dir, c.folder)
		if err := os.MkdirAll(folder, 0o700); err != nil {
			t.Fatal(err)
		}
		got := faultText(e.prepareErasure(e.serving.Load(), newLogSet(cfg), &erasure{Erasure: c.request}))
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got the fault %q", c, got)
		}
		if err := os.Remove(folder); err != nil {
			t.Fatal(err)
		}
	}
}

// That command takes a response without a fault for proof that no file has the messages.
func TestCommandOfTheLastReleaseGetsAFault(t *testing.T) {
	t.Parallel()
	cfg := stoppedNodeWith(t, "first")
	e, _ := mustStart(t, cfg)
	if got := e.answerErasure(e.serving.Load(), newLogSet(cfg), []byte(`{"stream":"halley-default","first":101}`)); got.Fault == "" {
		t.Errorf("got %+v, want a fault", got)
	}
}

func TestHalfOverwrittenRecordIsNoDamageAtTheStart(t *testing.T) {
	t.Parallel()
	cfg := stoppedNodeWith(t, "torn-expired", "kept")
	dir := filepath.Join(cfg.Dir, streamsDir, defaultLog.Stream)
	blocks, _ := filepath.Glob(filepath.Join(dir, "msgs", "*.blk"))
	var meta struct{ Created string }
	log := newLogSet(cfg).find(defaultLog.Stream)
	text, err := log.ReadMeta()
	err = cmp.Or(err, json.Unmarshal(text, &meta), log.NoteStart(102))
	err = cmp.Or(err, os.WriteFile(filepath.Join(dir, "halley-blanking"), []byte("102 "+meta.Created), 0o600))
	for _, path := range blocks {
		data, unread := os.ReadFile(path)
		err = cmp.Or(err, unread, os.WriteFile(path, bytes.Replace(data, []byte("torn-"), make([]byte, 5), 1), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	_, stop := mustStart(t, cfg)
	stop()
	if _, err := os.Stat(filepath.Join(cfg.Dir, damagedDir)); err == nil || storetest.FilesWith(cfg.Dir, "expired") != nil {
		t.Errorf("the node has found damage, or has the message in %q", storetest.FilesWith(cfg.Dir, "expired"))
	}
	if got, want := verify(newLogSet(cfg), defaultLog.Stream), (natslog.Verified{Records: 1, End: 102}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestInterruptedErasureIsFinishedAtTheStart(t *testing.T) {
	t.Parallel()
	cfg := stoppedNodeWith(t, "secret", "kept")
	path := storetest.FilesWith(cfg.Dir, "secret")[0]
	whole, err := os.ReadFile(path)
	// Block 9 cannot be read, so the erasure ends before it has removed its note.
	obstacle := filepath.Join(filepath.Dir(path), "9.blk")
	if err := cmp.Or(err, os.Mkdir(obstacle, 0o700)); err != nil {
		t.Fatal(err)
	}
	_ = newLogSet(cfg).find(defaultLog.Stream).EraseRemaining([]int{1, 2, 9}, func(p pack.Place, _ pack.Entry) bool { return p == pack.PlaceOf(101, 0) })
	erased, err := os.ReadFile(path)
	cut := bytes.Index(whole, []byte("secret"))
	if err := cmp.Or(err, os.Remove(obstacle), os.WriteFile(path, append(erased[:cut], whole[cut:]...), 0o600)); err != nil {
		t.Fatal(err)
	}
	_, stop := mustStart(t, cfg)
	stop()
	if _, err := os.Stat(filepath.Join(cfg.Dir, damagedDir)); err == nil || storetest.FilesWith(cfg.Dir, "secret") != nil {
		t.Errorf("the node has found damage, or has the message in %q", storetest.FilesWith(cfg.Dir, "secret"))
	}
}

// The command would go on to stop the next node.
func TestErasureHasNotEndedUntilTheNodeHasCaughtUp(t *testing.T) {
	t.Parallel()
	cfg, job := node(t, "a", three(t), "s"), &erasure{Erasure: natslog.Erasure{ID: "x"}}
	e, _ := mustStart(t, cfg)
	e.endErasure(job, nil)
	e.lastErasure.Store(job)
	if got := e.answerErasure(e.serving.Load(), newLogSet(cfg), []byte(`{"id":"x"}`)); got.HasEnded || got.Fault != errBehind.Error() {
		t.Errorf("got %+v from a node without its peers, want the fault %q", got, errBehind)
	}
}

func TestNodeDoesNotStopForAnErasureWithoutItsPeers(t *testing.T) {
	t.Parallel()
	cfg := node(t, "a", three(t), "s")
	e, _ := mustStart(t, cfg)
	elsewhere := newLogSet(stoppedNodeWith(t, "secret"))
	job := &erasure{raftGroup: "group", log: elsewhere.find(defaultLog.Stream)}
	job.Stream, job.First, job.UpTo, job.Selection.Channels = defaultLog.Stream, 101, 101, []string{"/a"}
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	conn := apiOf(t, e).Conn()
	if _, err := conn.Subscribe(healthPrefix+natslog.NodePrefix+"b", func(*nats.Msg) { giveUp() }); err != nil {
		t.Fatal(err)
	}
	if e.eraseWhileServing(ctx, instance{server: e.serving.Load(), conn: conn}, elsewhere, job) || !strings.Contains(job.result.Fault, "node b is not healthy") {
		t.Errorf("got %+v, want no restart, and a fault that names node b", job.result)
	}
}

func TestErasureWithoutAMatchRemovesTheIndex(t *testing.T) {
	t.Parallel()
	cfg := stoppedNodeWith(t, "kept")
	logs, index := newLogSet(cfg), filepath.Join(cfg.Dir, streamsDir, defaultLog.Stream, "msgs", "index.db")
	job := &erasure{Erasure: natslog.Erasure{Stream: defaultLog.Stream}, log: logs.find(defaultLog.Stream)}
	if err := os.WriteFile(index, []byte("an expired channel"), 0o600); err != nil {
		t.Fatal(err)
	}
	(&Engine{cfg: cfg}).eraseWhileServing(t.Context(), instance{}, logs, job)
	if _, err := os.Stat(index); err == nil || job.result.Fault != "" {
		t.Errorf("the index is left, or there is the fault %q", job.result.Fault)
	}
}

func TestLeaderStepsDownBeforeItStopsForAnErasure(t *testing.T) {
	t.Parallel()
	nodes := three(t)
	var engines []*Engine
	for _, name := range []string{"a", "b", "c"} {
		e, _ := mustStart(t, node(t, name, nodes, "s"))
		engines = append(engines, e)
	}
	leader := func() int {
		return slices.IndexFunc(engines, func(e *Engine) bool {
			return e.serving.Load().JetStreamIsStreamLeader(server.DEFAULT_GLOBAL_ACCOUNT, defaultLog.Stream)
		})
	}
	isHealthy := func() bool {
		return !slices.ContainsFunc(engines, func(e *Engine) bool { return e.CheckHealth() != nil })
	}
	testenv.Until(t, storetest.Patience, "healthy nodes", isHealthy)
	api, former := apiOf(t, engines[0]), -1
	testenv.Until(t, storetest.Patience, "a log with a leader", func() bool {
		_, err := api.CreateStream(t.Context(), defaultLog.NewStream(101))
		former = leader()
		return err == nil && former >= 0 && isHealthy()
	})
	e := engines[former]
	err := e.handOver(t.Context(), instance{server: e.serving.Load(), conn: apiOf(t, e).Conn()}, defaultLog.Stream)
	if err != nil || leader() == former {
		t.Errorf("got %v and the leader %d, want another one than %d", err, leader(), former)
	}
}

// A later start of the server may follow a full disk, on which only expiry makes room.
func TestOnlyTheFirstStartLiftsTheLimitOnAge(t *testing.T) {
	t.Parallel()
	for hasServed, want := range map[bool]time.Duration{false: 0, true: time.Hour} {
		cfg, stream := Config{Dir: t.TempDir()}, defaultLog.NewStream(101)
		e, stop := mustStart(t, cfg)
		stream.Replicas, stream.MaxAge = 1, time.Hour
		if _, err := apiOf(t, e).CreateStream(t.Context(), stream); err != nil {
			t.Fatal(err)
		}
		stop()

		e, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		e.hasServed = hasServed
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = e.Run(ctx) })
		t.Cleanup(func() { cancel(); running.Wait() })
		testenv.Until(t, storetest.Patience, "the engine serves", func() bool { return e.serving.Load() != nil })
		log, err := apiOf(t, e).Stream(t.Context(), stream.Name)
		if err != nil {
			t.Fatal(err)
		}
		if got := log.CachedInfo().Config.MaxAge; got != want {
			t.Errorf("got the limit %v at a start after another (%t), want %v", got, hasServed, want)
		}
	}
}
