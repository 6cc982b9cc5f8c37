package oort

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/cluster"
)

// cometWithAbsentPeers is a comet whose peers have all been without a connection for the same time.
type cometWithAbsentPeers struct {
	*fakeComet
	absence time.Duration
}

func (c cometWithAbsentPeers) PeerAbsence(string) time.Duration { return c.absence }

func TestLinkCountsUntilItsPeerIsAbsentForASecond(t *testing.T) {
	t.Parallel()
	view := &cluster.View{Nodes: []cluster.Node{cometNode(urlA, "1", cluster.Up, 1), cometNode(urlB, "2", cluster.Up, 2)}}
	for absence, wantLinks := range map[time.Duration]int{0: 1, 999 * time.Millisecond: 1, time.Second: 0} {
		c, f := newTestCloud(t, nil)
		c.comet = cometWithAbsentPeers{f, absence}
		c.joinedLink(urlB, "id-b")
		c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
		c.joinFrom(t, "s1", urlB, "id-b")
		self, unlinked, _ := c.surveyLinks(view)
		if self.Links != wantLinks || self.Inbound != 0 || len(unlinked) != 1-wantLinks {
			t.Errorf("after %v: got %d links, %d inbound and %d missing, want %d, 0 and %d",
				absence, self.Links, self.Inbound, len(unlinked), wantLinks, 1-wantLinks)
		}
	}
}
