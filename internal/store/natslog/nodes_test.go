package natslog

import (
	"testing"
	"time"

	js "github.com/nats-io/nats.go/jetstream"
)

func TestOnlyALeaderWithAMajorityIsBelieved(t *testing.T) {
	t.Parallel()
	const now, long = time.Millisecond, leaderLease + time.Millisecond
	for _, c := range []struct {
		leader string
		b, c   time.Duration // since a has heard from them
		want   bool
	}{{"a", now, now, true}, {"a", now, 0, true}, {"a", long, now, true}, {"a", long, long, false}, {"a", 0, 0, false}, {"b", now, now, false}, {"", now, now, false}} {
		info := &js.ClusterInfo{Leader: c.leader, Replicas: []*js.PeerInfo{{Name: "b", Active: c.b}, {Name: "c", Active: c.c}}}
		if fromLeader(info) != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestCountMissingNodes(t *testing.T) {
	t.Parallel()
	heard := &js.PeerInfo{Active: time.Second}
	for name, c := range map[string]struct {
		followers []*js.PeerInfo
		want      int
	}{
		"all there":   {[]*js.PeerInfo{heard, heard}, 0},
		"frozen":      {[]*js.PeerInfo{heard, {Active: time.Minute}}, 1},
		"stopped":     {[]*js.PeerInfo{heard, {Active: time.Second, Offline: true}}, 1},
		"never heard": {[]*js.PeerInfo{heard, {}}, 1},
		"removed":     {[]*js.PeerInfo{heard}, 1},
	} {
		info := &js.StreamInfo{Config: js.StreamConfig{Replicas: 3}, Cluster: &js.ClusterInfo{Replicas: c.followers}}
		if got := CountMissingNodes(info); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
