package backup

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/readwire"
	"github.com/halleycomet/halley/internal/store/storetls"
	"github.com/halleycomet/halley/internal/test/storetest"
)

const (
	nodeA = storetls.ServerPrefix + "a"
	nodeB = storetls.ServerPrefix + "b"
	nodeC = storetls.ServerPrefix + "c"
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
	conn, text := s.link().conn, must(json.Marshal(with))
	must(conn.Subscribe(subject, func(m *nats.Msg) { _ = m.Respond(text) }))
	mustDo(s, conn.FlushTimeout(patience))
}

// threeNodes is what a store says about a loaded log. A node that is not in disks cannot verify its files.
type threeNodes struct {
	info  js.StreamInfo
	disks map[string]readwire.Verified
}

func TestLoadedLogMustBeOnAllNodes(t *testing.T) {
	t.Parallel()
	const records, end, transfer = 10, 110, "this command"
	whole := readwire.Verified{Records: records, End: end}
	waits := context.Canceled
	for name, c := range map[string]struct {
		change func(*threeNodes)
		want   error
	}{
		"all have it":                      {func(*threeNodes) {}, nil},
		"a current replica has nothing":    {func(n *threeNodes) { n.disks[nodeC] = readwire.Verified{} }, waits},
		"a replica lacks a record":         {func(n *threeNodes) { n.disks[nodeB] = readwire.Verified{Records: records - 1, End: end} }, waits},
		"the leader cannot sync":           {func(n *threeNodes) { n.disks[nodeA] = readwire.Verified{Records: records, End: end, Fault: "no sync"} }, waits},
		"a replica is not current":         {func(n *threeNodes) { n.info.Cluster.Replicas[1].Current = false }, waits},
		"a replica is not listed":          {func(n *threeNodes) { n.info.Cluster.Replicas = n.info.Cluster.Replicas[:1] }, waits},
		"only the leader vouches for one":  {func(n *threeNodes) { delete(n.disks, nodeC) }, waits},
		"the leader counts too few":        {func(n *threeNodes) { n.info.State.Msgs-- }, waits},
		"another command has loaded a log": {func(n *threeNodes) { n.info.Config.Metadata[transferKey] = "another" }, errInterfered},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newPlainNATS(t)
			l := s.link()
			n := threeNodes{disks: map[string]readwire.Verified{nodeA: whole, nodeB: whole, nodeC: whole}, info: js.StreamInfo{
				Config: closed(l.NewStream(end-records+1), natslog.Restoring),
				State:  js.StreamState{Msgs: records, LastSeq: end},
				Cluster: &js.ClusterInfo{Leader: nodeA, Replicas: []*js.PeerInfo{
					{Name: nodeB, Current: true, Active: time.Millisecond}, {Name: nodeC, Current: true, Active: time.Millisecond},
				}},
			}}
			n.info.Config.Metadata[transferKey] = transfer
			c.change(&n)
			s.answer(natslog.APISubject("INFO", l.Stream), n.info)
			for node, has := range n.disks {
				s.answer(readwire.VerifySubject(node), has)
			}
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			l.progress = at("waiting for all nodes", stop)
			if _, err := l.verify(ctx, transfer, records, end); !errors.Is(err, c.want) {
				t.Errorf("got the error %v, want %v", err, c.want)
			}
		})
	}
}

// Only this request makes a node sync what it has loaded.
func TestLoadedLogIsVerifiedByItsNode(t *testing.T) {
	t.Parallel()
	f := must(Open(t.Context(), fixture+".backup", noProgress))
	defer f.Close()
	to := newNode(t)
	l := to.link()
	requests := must(l.conn.SubscribeSync(readwire.VerifySubject(l.conn.ConnectedServerName())))
	mustDo(t, l.conn.FlushTimeout(patience))
	mustDo(t, to.restore(f, false))
	mustDo(t, l.conn.FlushTimeout(patience))
	if m, err := requests.NextMsg(0); err != nil || string(m.Data) != l.Stream {
		t.Errorf("got the request %+v and the error %v, want one to verify %s", m, err, l.Stream)
	}
}
