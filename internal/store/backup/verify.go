package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/readwire"
)

// trustTime is how long NATS must call a node current that cannot verify its files. At first it does so although the node has
// yet to copy anything, and a node whose first request is lost asks again after 5 s.
const trustTime = 8 * time.Second

var errInterfered = errors.New("another command has changed the log meanwhile")

// verify returns when all nodes have a loaded log. NATS reports success as soon as the leader has it.
func (l *link) verify(ctx context.Context, transfer string, records, end uint64) (*js.StreamInfo, error) {
	var most uint64
	var currentSince time.Time
	for advanced := time.Now(); ; sleep.For(ctx, retryPause) {
		info, err := l.existingInfo(ctx)
		if err != nil {
			return nil, err
		}
		if !isUnusedCopy(info) || info.Config.Metadata[transferKey] != transfer {
			return nil, errInterfered
		}
		nodes := l.askNodes(ctx, info, records, end)
		lacking := cmp.Or(natslog.CheckLeader(info), checkCount(info.State, records, end), nodes.lacking)
		if lacking != nil || currentSince.IsZero() {
			currentSince = time.Now()
		}
		if lacking == nil && (!nodes.areTrusted || time.Since(currentSince) >= trustTime) {
			return info, nil
		}
		l.progress("waiting for all nodes", nodes.records, records*uint64(info.Config.Replicas))
		if nodes.records > most {
			most, advanced = nodes.records, time.Now()
		} else if lacking != nil && time.Since(advanced) > patience {
			return nil, lacking
		}
	}
}

// nodeReport is what the nodes of a log have.
type nodeReport struct {
	records    uint64 // on all nodes together
	lacking    error  // names a node that does not have all
	areTrusted bool   // for some replica, there is only the leader's word
}

func (l *link) askNodes(ctx context.Context, info *js.StreamInfo, records, end uint64) (r nodeReport) {
	if natslog.CheckLeader(info) != nil {
		return r
	}
	nodes := []*js.PeerInfo{{Name: natslog.LeaderName(l.conn, info), Current: true}}
	if info.Cluster != nil {
		nodes = append(nodes, info.Cluster.Replicas...)
	}
	for i, node := range nodes {
		has := readwire.Verified{Records: records - min(records, node.Lag), End: end}
		if !node.Current {
			has.Fault = "it is still copying"
		} else if verified, err := l.askNode(ctx, node.Name); errors.Is(err, nats.ErrNoResponders) {
			r.areTrusted = r.areTrusted || i > 0
		} else if err != nil {
			has.Fault = err.Error()
		} else {
			has = verified
		}
		r.records += has.Records
		if has != (readwire.Verified{Records: records, End: end}) {
			r.lacking = fmt.Errorf("the node %s has %d of %d messages: %s", node.Name, has.Records, records, cmp.Or(has.Fault, "it is behind"))
		}
	}
	if missing := natslog.CountMissingNodes(info); missing > 0 {
		r.lacking = fmt.Errorf("%d of the store's nodes do not respond", missing)
	}
	return r
}

// askNode fails with nats.ErrNoResponders for a server that cannot verify its files.
func (l *link) askNode(ctx context.Context, name string) (v readwire.Verified, err error) {
	if !natslog.IsOwnNode(name) {
		return v, nats.ErrNoResponders
	}
	err = l.attempt(ctx, patience, func(ctx context.Context) error {
		return natslog.Request(ctx, l.conn, &nats.Msg{Subject: readwire.VerifySubject(name), Data: []byte(l.Stream)}, &v)
	})
	return v, err
}
