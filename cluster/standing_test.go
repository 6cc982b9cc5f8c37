package cluster

import (
	"strings"
	"testing"
	"time"
)

func TestStandingIsAnnouncedAsAChangeOfState(t *testing.T) {
	t.Parallel()
	want := Node{Name: "a", Tag: "t", Role: RoleComet, URL: "http://a/cometd", State: Up}
	c := &Cluster{local: newLocalNode(want)}
	want.Standing, want.Links, want.Inbound = CutOff, 300, 2
	c.SetStanding(want.Standing, want.Links, want.Inbound)
	if state, _ := c.local.pendingChanges(); !state {
		t.Error("it would wait like a load")
	}
	if got, err := decodeMeta(c.local.takeMeta()); err != nil || got != want {
		t.Errorf("got %+v, %v", got, err)
	}
	c.SetStanding(want.Standing, want.Links, want.Inbound)
	if state, load := c.local.pendingChanges(); state || load {
		t.Error("the same standing would be announced again")
	}
}

// memberlist panics on metadata that is too long.
func TestStandingGivesWayToTheLongestURL(t *testing.T) {
	t.Parallel()
	n := Node{Name: "a", Tag: "t", Role: RoleComet, URL: "http://a/" + strings.Repeat("x", 200), State: Up, Started: time.UnixMilli(1)}
	n.URL += strings.Repeat("x", metaMax-len(encodeMeta(n)))
	want := n
	n.Standing, n.Links = Serving, 2
	meta := encodeMeta(n)
	if got, err := decodeMeta(meta); len(meta) > metaMax || err != nil || got != want {
		t.Errorf("%d bytes: %+v, %v", len(meta), got, err)
	}
}
