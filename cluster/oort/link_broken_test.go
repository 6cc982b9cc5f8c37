package oort

import (
	"errors"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/cluster"
)

func TestBrokenLinkIsHastenedOnlyWhileItCanResume(t *testing.T) {
	t.Parallel()
	c, _ := newTestCloud(t, nil)
	l := c.joinedLink(urlB, "id-b")
	attempts := 0
	l.retryNow = func() { attempts++ }
	l.hastenResume(time.Now())
	if attempts != 0 {
		t.Errorf("got %d attempts of a connected link, want none", attempts)
	}
	l.connectionChanged(evCut)
	for after := time.Duration(0); after < time.Minute; after += 100 * time.Millisecond {
		l.hastenResume(l.downSince.Add(after))
	}
	if attempts != 10 {
		t.Errorf("got %d attempts in a minute, want one in each of the first 10 s", attempts)
	}
}

func TestNothingWaitsForACometThatIsPresumedDead(t *testing.T) {
	t.Parallel()
	c, _ := newTestCloud(t, nil)
	c.applyView(&cluster.View{Nodes: []cluster.Node{cometNode(urlB, "1", cluster.Up, 1)}})
	c.joinedLink(urlB, "id-b").connectionChanged(evCut)
	if _, steady := c.SteadyLinks(); steady {
		t.Error("got steady links, want none while the link to a live comet is broken")
	}

	c.applyView(&cluster.View{Nodes: []cluster.Node{cometNode(urlB, "1", cluster.Failed, 1)}})
	if links, steady := c.SteadyLinks(); !steady || len(links) != 0 {
		t.Errorf("got the links %v and steady=%t, want no links and true", links, steady)
	}
	if peers := c.Peers(); len(peers) != 0 {
		t.Errorf("got the peers %+v, want none", peers)
	}
	equal(t, "the comets that a join announces", c.linkedURLs(), nil)
	if err := c.queueRequest(urlB, client.PublishRequest(channelCloud, "[]")); !errors.Is(err, ErrUnreachable) {
		t.Errorf("got %v for a request, want %v", err, ErrUnreachable)
	}
}
