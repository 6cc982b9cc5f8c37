package oort

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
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

func TestWaitForABrokenLinkEnds(t *testing.T) {
	t.Parallel()
	for name, happens := range map[string]func(c *Cloud, l *link){
		"an attempt fails":    func(_ *Cloud, l *link) { l.onRetry(errors.New("connection refused")) },
		"the gossip gives up": func(c *Cloud, _ *link) { c.applyView(&cluster.View{}) },
		"the wait times out":  func(c *Cloud, _ *link) { time.Sleep(c.cfg.ConfirmTimeout) },
		"the session ends":    func(_ *Cloud, l *link) { l.connectionChanged(evEnded) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				c, _ := newTestCloud(t, nil)
				l := c.joinedLink(urlB, "id-b")
				l.gossip = gossipUp
				reset := errors.New("connection reset")
				l.onBreak(reset)
				l.onRetry(reset)
				c.Interest("/chat", true)
				returned := startConfirmed(t.Context(), c, "/chat")
				if returned() {
					t.Fatal("the subscribe did not wait for the broken link")
				}
				happens(c, l)
				if !returned() {
					t.Error("the subscribe still waits")
				}
				c.Interest("/next", true)
				if !startConfirmed(t.Context(), c, "/next")() {
					t.Error("the next subscribe waits again")
				}
			})
		})
	}
}

func TestBreakOfALateLinkBeginsNoNewWait(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, _ := newTestCloud(t, nil)
		l := c.joinedLink(urlB, "id-b")
		c.Interest("/chat", true)
		c.Confirmed(t.Context(), "/chat")
		l.connectionChanged(evCut)
		if !startConfirmed(t.Context(), c, "/chat")() {
			t.Error("a subscribe waits again for a link that has timed out")
		}
	})
}

func TestSignOfLifeEndsADialThatHangs(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, _ := newTestCloud(t, nil)
		c.cfg.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		l := c.joinedLink(urlB, "id-b")
		l.retryNow = func() {}
		l.connectionChanged(evCut)
		time.AfterFunc(2*time.Second, func() { c.handshakeFrom(t, "s2", extOf(urlB, "id-b")) })
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if _, err := l.dial(ctx, "tcp", "b:80"); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want the dial to be cancelled when the comet handshakes", err)
		}
	})
}
