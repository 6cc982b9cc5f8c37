package backup

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

const (
	nodeA = natslog.NodePrefix + "a"
	nodeB = natslog.NodePrefix + "b"
	nodeC = natslog.NodePrefix + "c"
)

// newPlainNATS starts a server without JetStream, in whose place the test can answer.
func newPlainNATS(t *testing.T) site {
	s := must(server.NewServer(&server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, NoSigs: true, NoSystemAccount: true}))
	s.Start()
	t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
	if !s.ReadyForConnections(storetest.Patience) {
		t.Fatal("NATS does not start")
	}
	return site{T: t, Address: natslog.Address{URLs: []string{"nats://" + s.Addr().String()}}}
}

// answer responds to each request on a subject with the same JSON.
func (s site) answer(subject string, with any) {
	text := json.RawMessage(must(json.Marshal(with)))
	s.script(subject, func([]byte) any { return text })
}

// script responds to each request on a subject with the JSON of a function's result. Its calls do not overlap.
func (s site) script(subject string, respond func(request []byte) any) {
	conn := s.link().conn
	must(conn.Subscribe(subject, func(m *nats.Msg) { _ = m.Respond(must(json.Marshal(respond(m.Data)))) }))
	mustDo(s, conn.FlushTimeout(patience))
}

// failure is JetStream's response for an error.
func failure(code js.ErrorCode) any { return map[string]any{"error": js.APIError{ErrorCode: code}} }

const loadedRecords, loadedEnd = 10, 110

var whole = natslog.Verified{Records: loadedRecords, End: loadedEnd}

// loadedBy returns a store whose nodes all have the log that a link has loaded.
func loadedBy(l *link) threeNodes {
	n := threeNodes{disks: map[string]natslog.Verified{nodeA: whole, nodeB: whole, nodeC: whole}, info: js.StreamInfo{
		Config: l.closed(l.NewStream(loadedEnd-loadedRecords+1), natslog.Restoring),
		State:  js.StreamState{Msgs: loadedRecords, LastSeq: loadedEnd},
		Cluster: &js.ClusterInfo{Leader: nodeA, Replicas: []*js.PeerInfo{
			{Name: nodeB, Current: true, Active: time.Millisecond}, {Name: nodeC, Current: true, Active: time.Millisecond},
		}},
	}}
	n.info.Config.Metadata[transferKey] = "a transfer"
	return n
}

func (n *threeNodes) kill(replica int) {
	n.info.Cluster.Replicas[replica].Offline = true
	delete(n.disks, n.info.Cluster.Replicas[replica].Name)
}

func (n *threeNodes) serve(s site) {
	s.answer(natslog.APISubject("INFO", n.info.Config.Name), n.info)
	for node, has := range n.disks {
		s.answer(natslog.VerifySubject(node), has)
	}
}

// threeNodes is what a store says about a loaded log. A node that is not in disks gives no answer.
type threeNodes struct {
	info  js.StreamInfo
	disks map[string]natslog.Verified
}

func TestLoadedLogMustBeOnAllNodes(t *testing.T) {
	t.Parallel()
	const records, end = loadedRecords, loadedEnd
	waits := context.Canceled
	for name, c := range map[string]struct {
		change func(*threeNodes)
		want   error
	}{
		"all have it":                      {func(*threeNodes) {}, nil},
		"a current replica has nothing":    {func(n *threeNodes) { n.disks[nodeC] = natslog.Verified{} }, waits},
		"a replica lacks a record":         {func(n *threeNodes) { n.disks[nodeB] = natslog.Verified{Records: records - 1, End: end} }, waits},
		"the leader cannot sync":           {func(n *threeNodes) { n.disks[nodeA] = natslog.Verified{Records: records, End: end, Fault: "no sync"} }, waits},
		"a replica is not current":         {func(n *threeNodes) { n.info.Cluster.Replicas[1].Current = false }, waits},
		"a replica is not listed":          {func(n *threeNodes) { n.info.Cluster.Replicas = n.info.Cluster.Replicas[:1] }, waits},
		"the leader gives no answer":       {func(n *threeNodes) { delete(n.disks, nodeA) }, waits},
		"only the leader vouches for one":  {func(n *threeNodes) { delete(n.disks, nodeC) }, waits},
		"the leader counts too few":        {func(n *threeNodes) { n.info.State.Msgs-- }, waits},
		"another command has loaded a log": {func(n *threeNodes) { n.info.Config.Metadata[closerKey] = "another" }, errInterfered},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newPlainNATS(t)
			l := s.link()
			n := loadedBy(l)
			c.change(&n)
			n.serve(s)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			l.progress = at("waiting for all nodes", stop)
			if _, err := l.verify(ctx, vacancy{}, whole); !errors.Is(err, c.want) {
				t.Errorf("got the error %v, want %v", err, c.want)
			}
		})
	}
}

func TestRestoreMayLoseOneNodeButAMoveNone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change      func(*threeNodes)
		mayLoseNode bool
		isEnough    bool
	}{
		"a restore loses one":          {func(n *threeNodes) { n.kill(1) }, true, true},
		"a move loses one":             {func(n *threeNodes) { n.kill(1) }, false, false},
		"a restore loses two":          {func(n *threeNodes) { n.kill(0); n.kill(1) }, true, false},
		"the second node is behind":    {func(n *threeNodes) { n.kill(1); n.disks[nodeB] = natslog.Verified{} }, true, false},
		"the second gives no response": {func(n *threeNodes) { n.kill(1); delete(n.disks, nodeB) }, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newPlainNATS(t)
			l := s.link()
			n := loadedBy(l)
			c.change(&n)
			n.serve(s)
			if r := l.askNodesOf(t.Context(), &n.info, whole, c.mayLoseNode); (r.lacking == nil) != c.isEnough || (c.isEnough && !r.needsTime) {
				t.Errorf("got %+v; want that it is enough, after some time: %t", r, c.isEnough)
			}
		})
	}
}

func TestRepeatedRestoreNeedsOnlyAMajorityOnceTheLogIsGone(t *testing.T) {
	t.Parallel()
	s := newPlainNATS(t)
	l := s.link()
	guard := loadedBy(l)
	guard.info.Config = js.StreamConfig{Name: l.helperStream(), Subjects: l.guardSubjects(), Replicas: 3}
	guard.kill(1)
	guard.serve(s)
	s.answer(natslog.APISubject("INFO", l.Stream), failure(js.JSErrCodeStreamNotFound))
	if _, nodes, err := l.awaitSettled(t.Context(), false, true); err != nil || len(nodes) != 2 {
		t.Errorf("got %d nodes and the error %v, want the two that respond", len(nodes), err)
	}
	if _, _, err := l.awaitSettled(t.Context(), false, false); !errors.Is(err, errNodeMissing) {
		t.Errorf("a first command got the error %v, want %v", err, errNodeMissing)
	}
}

func TestRestoreWaitsForABusyLeaderWhileItsNodesAdvance(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]uint64{"they advance": 2, "they stand still": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newPlainNATS(t)
			l := s.link()
			l.patience, l.firstSilence = 0, storetest.Patience
			n := loadedBy(l)
			var copied atomic.Uint64
			s.answer(natslog.VerifySubject(nodeA), whole)
			s.answer(natslog.VerifySubject(nodeB), whole)
			s.script(natslog.VerifySubject(nodeC), func([]byte) any {
				return natslog.Verified{Records: min(loadedRecords, copied.Add(step)), End: loadedEnd}
			})
			s.script(natslog.APISubject("INFO", l.Stream), func([]byte) any {
				if copied.Load() < loadedRecords {
					return failure(passingCodes[1])
				}
				return n.info
			})
			if _, err := l.verify(t.Context(), vacancy{nodes: l.nodesOf(&n.info)}, whole); (err == nil) != (step > 0) {
				t.Errorf("got the error %v", err)
			}
		})
	}
}

func TestRestoreWaitsForANodeThatSyncsALargeLog(t *testing.T) {
	t.Parallel()
	s := newPlainNATS(t)
	l := s.link()
	l.patience, l.firstSilence = 0, retryPause
	n := loadedBy(l)
	n.info.State.Bytes = 1 << 30
	delete(n.disks, nodeA)
	n.serve(s)
	synced, rounds := make(chan struct{}), 0
	s.script(natslog.VerifySubject(nodeA), func([]byte) any {
		select {
		case <-synced:
		case <-t.Context().Done():
		}
		return whole
	})
	l.progress = func(string, uint64, uint64) {
		if rounds++; rounds == 3 {
			close(synced)
		}
	}
	_, err := l.verify(t.Context(), vacancy{}, whole)
	mustDo(t, err)
}

func TestEachAttemptWaitsLongerThanTheLast(t *testing.T) {
	t.Parallel()
	l := newPlainNATS(t).link()
	l.firstSilence = retryPause
	mustDo(t, l.persist(t.Context(), func(ctx context.Context) error {
		sleep.For(ctx, 3*retryPause) // the store's delay
		return ctx.Err()
	}))
}

// The guard of a move's source has one replica. If the log comes back, it is the guard that tells a repeated command how many the log needs.
func TestGuardWithTooFewReplicasIsReplaced(t *testing.T) {
	t.Parallel()
	s := newPlainNATS(t)
	l := s.link()
	s.answer(natslog.APISubject("INFO", l.Stream), failure(js.JSErrCodeStreamNotFound))
	s.answer(natslog.APISubject("INFO", l.helperStream()), js.StreamInfo{Config: js.StreamConfig{Subjects: l.guardSubjects(), Replicas: 1}})
	s.answer(natslog.APISubject("DELETE", l.helperStream()), struct{}{})
	s.answer(natslog.APISubject("CREATE", l.helperStream()), struct{}{})
	if replicas, err := l.addGuard(t.Context(), 3); replicas != 3 || err != nil {
		t.Errorf("got %d replicas and the error %v, want 3", replicas, err)
	}
}

// A follower that has yet to copy the log would say that it is empty, and the command would delete it.
func TestCopyWithoutALeaderIsNotOpened(t *testing.T) {
	t.Parallel()
	s := newPlainNATS(t)
	n := loadedBy(s.link())
	n.info.Cluster.Leader, n.info.State.Msgs = "", 0
	n.serve(s)
	_, err := MarkRestored(t.Context(), s.Address, true, noProgress)
	mustFail(t, err, "try again, or restore a backup")
}

// Only this request makes a node sync what it has loaded.
func TestLoadedLogIsVerifiedByItsNode(t *testing.T) {
	t.Parallel()
	f := must(Open(t.Context(), fixture+".backup", noProgress))
	defer f.Close()
	to := newNode(t)
	l := to.link()
	requests := must(l.conn.SubscribeSync(natslog.VerifySubject(l.conn.ConnectedServerName())))
	mustDo(t, l.conn.FlushTimeout(patience))
	mustDo(t, to.restore(f, false))
	mustDo(t, l.conn.FlushTimeout(patience))
	if m, err := requests.NextMsg(0); err != nil || string(m.Data) != l.Stream {
		t.Errorf("got the request %+v and the error %v, want one to verify %s", m, err, l.Stream)
	}
}
