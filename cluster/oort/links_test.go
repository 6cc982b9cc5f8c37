package oort

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestShouldKeep(t *testing.T) {
	now := time.Unix(1000, 0)
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	const forget = time.Minute
	tests := []struct {
		name  string
		link  link
		keep  bool
		until time.Duration
	}{
		{"static, down for ever", link{state: Dialing, static: true, downSince: ago(time.Hour)}, true, 0},
		{"static, said goodbye", link{state: Dialing, static: true, goodbyeAt: ago(time.Hour)}, true, 0},
		{"static, gone by gossip", link{state: Dialing, static: true, gossip: gossipLeft}, true, 0},
		{"closed", link{state: Closed, static: true}, false, 0},
		{"up by gossip", link{state: Dialing, gossip: gossipUp, downSince: ago(time.Hour)}, true, 0},
		{"left by gossip", link{state: Joined, gossip: gossipLeft}, false, 0},
		{"failed by gossip, but connected", link{state: Joined, gossip: gossipFailed}, true, 0},
		{"failed by gossip, and broken", link{state: Broken, gossip: gossipFailed, downSince: ago(4 * time.Second)}, true, 56 * time.Second},
		{"failed by gossip, and broken for too long", link{state: Broken, gossip: gossipFailed, downSince: ago(forget)}, false, 0},
		{"failed by gossip, and without a session", link{state: Dialing, gossip: gossipFailed, downSince: now}, false, 0},
		{"announced, connected", link{state: Joined, downSince: ago(time.Hour)}, true, 0},
		{"announced, down for a while", link{state: Broken, downSince: ago(20 * time.Second)}, true, 40 * time.Second},
		{"announced, down for too long", link{state: Dialing, downSince: ago(time.Minute)}, false, 0},
		{"announced, saying goodbye", link{state: Joined, goodbyeAt: ago(time.Second)}, true, goodbyeGrace - time.Second},
		{"announced, goodbye said long ago", link{state: Joined, goodbyeAt: ago(goodbyeGrace)}, false, 0},
		{"announced, goodbye and down", link{state: Broken, goodbyeAt: now, downSince: now}, false, goodbyeGrace},
	}
	for i := range tests {
		tt := &tests[i]
		keep, until := tt.link.shouldKeep(now, forget)
		if keep != tt.keep || (keep && until != tt.until) {
			t.Errorf("%s: %v, %v", tt.name, keep, until)
		}
	}
}

func cometNode(url, tag string, s cluster.State, started int) cluster.Node {
	return cluster.Node{Name: url, Tag: tag, Role: cluster.RoleComet, URL: url, State: s, Started: time.Unix(int64(started), 0)}
}

func TestApplyView(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	started := make(map[string]int)
	apply := func(nodes ...cluster.Node) {
		c.applyView(&cluster.View{Nodes: nodes})
		c.reconcileLinks(func(l *link) { l.cancel = func() {}; started[l.url]++ })
	}
	balancer := cluster.Node{Name: "lb", Role: cluster.RoleBalancer, URL: "http://lb/", State: cluster.Up}
	unusable := cometNode("file:///x", "1", cluster.Up, 1)
	apply(balancer, unusable, cometNode(urlA, "1", cluster.Up, 1), cometNode(urlB, "1", cluster.Up, 1), cometNode(urlC, "1", cluster.Leaving, 1))
	equal(t, "links: not to itself, a balancer, one that leaves", c.linkURLs(), []string{urlB})

	apply(cometNode(urlB, "1", cluster.Leaving, 1), cometNode(urlC, "2", cluster.Up, 2))
	equal(t, "links: one that leaves is kept", c.linkURLs(), []string{urlB, urlC})

	apply(cometNode(urlB, "1", cluster.Left, 1), cometNode(urlC, "2", cluster.Up, 2))
	equal(t, "links: one that left is not", c.linkURLs(), []string{urlC})

	// The older incarnation at a URL says nothing about the newer.
	apply(cometNode(urlC, "2", cluster.Failed, 2), cometNode(urlC, "3", cluster.Up, 3))
	equal(t, "links", c.linkURLs(), []string{urlC})

	l := c.joinedLink(urlC, "id-c")
	apply(cometNode(urlC, "3", cluster.Failed, 3))
	equal(t, "links: taken for dead, and connected", c.linkURLs(), []string{urlC})
	apply(cometNode(urlC, "2", cluster.Left, 2), cometNode(urlC, "3", cluster.Up, 3))
	apply(cometNode(urlC, "2", cluster.Left, 2), cometNode(urlC, "3", cluster.Failed, 3))
	equal(t, "links: likewise, after another had left there in order", c.linkURLs(), []string{urlC})
	c.mu.Lock()
	c.applyLinkEvent(l, evCut)
	c.mu.Unlock()
	apply(cometNode(urlC, "3", cluster.Failed, 3))
	equal(t, "links: taken for dead, and able to resume", c.linkURLs(), []string{urlC})
	l.downSince = l.downSince.Add(-c.cfg.ForgetAfter)
	apply(cometNode(urlC, "3", cluster.Failed, 3))
	equal(t, "links: taken for dead, and broken for too long", c.linkURLs(), nil)

	apply(cometNode(urlC, "3", cluster.Up, 3))
	equal(t, "links: it was not dead", c.linkURLs(), []string{urlC})
	if started[urlC] != 2 || started[urlB] != 1 {
		t.Errorf("started: %v", started)
	}
}

// A handshake proves that a comet is alive, even if gossip reports it as failed.
func TestHandshakeBeatsGossip(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	c.applyView(&cluster.View{Nodes: []cluster.Node{cometNode(urlB, "1", cluster.Up, 1)}})
	c.applyView(&cluster.View{Nodes: []cluster.Node{cometNode(urlB, "1", cluster.Failed, 1)}})
	c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
	c.reconcileLinks(func(l *link) { l.cancel = func() {} })
	equal(t, "links", c.linkURLs(), []string{urlB})
}

func TestStaticLinkOutlivesGossip(t *testing.T) {
	c, _ := newTestCloud(t, func(cfg *Config) { cfg.Static = []string{urlB} })
	for _, s := range []cluster.State{cluster.Up, cluster.Left, cluster.Failed} {
		c.applyView(&cluster.View{Nodes: []cluster.Node{cometNode(urlB, "1", s, 1)}})
		c.reconcileLinks(func(l *link) { l.cancel = func() {} })
		equal(t, "links", c.linkURLs(), []string{urlB})
	}
}

// Of two links to one comet, the newer is used. When it goes, the older one dials again.
func TestDuplicateLinks(t *testing.T) {
	const alias = "http://b.example/cometd"
	c, f := newTestCloud(t, func(cfg *Config) { cfg.Static = []string{alias} })
	older := c.joinedLink(alias, "id-b")
	newer := c.ensureLink(urlB, "", time.Now())
	newer.onHandshake(handshakeReply(t, urlB, "id-b"))
	if older.state != Duplicate || newer.state != Handshaken {
		t.Fatalf("older is %v, newer is %v", older.state, newer.state)
	}
	older.onMessage(message(t, `{"channel":"/chat","data":"doubled"}`))
	newer.onMessage(message(t, `{"channel":"/chat","data":"once"}`))
	equal(t, "delivered", f.delivered, []string{`/chat "once"`})
	if n := c.counts.dropped[dropStale].Load(); n != 1 {
		t.Errorf("%d dropped as stale", n)
	}
	newer.connectionChanged(evEnded)
	if older.state != Dialing {
		t.Errorf("older is %v after the newer has gone", older.state)
	}
}

// The peer ends the older session before its reply to the newer handshake arrives.
func TestDuplicateLinkWhoseSessionHasJustEnded(t *testing.T) {
	const alias = "http://b.example/cometd"
	c, _ := newTestCloud(t, func(cfg *Config) { cfg.Static = []string{alias} })
	older := c.joinedLink(alias, "id-b")
	older.connectionChanged(evEnded)
	c.ensureLink(urlB, "", time.Now()).onHandshake(handshakeReply(t, urlB, "id-b"))
	if older.state != Duplicate {
		t.Errorf("older is %v, and would end the session of the newer", older.state)
	}
}

func TestGoodbyeOfAServerThatStays(t *testing.T) {
	for name, c := range map[string]struct {
		static, returns bool
		joinID          string
		sessions        int
	}{
		"configured":            {static: true, joinID: "java-1", sessions: 2},
		"back by itself":        {static: true, joinID: "java-1", returns: true, sessions: 1},
		"unlisted":              {joinID: "java-1", sessions: 1},
		"unlisted, of CometD 2": {sessions: 2},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				p := newJavaPeer(t)
				cloud, _ := runCloud(t, p, func(cfg *Config) {
					if !c.static {
						cfg.Static = nil
					}
				})
				cloud.handshakeFrom(t, "inbound", extOf(p.url(), "java-1"))
				cloud.PeerMessage("inbound", &bayeux.Message{Channel: channelJoin, Data: mustJSON(joinData{c.joinID, p.url()})})
				eventually(t, func() bool { return cloud.stateOf(p.url()) == Joined })
				cloud.PeerGone("inbound", true)
				if got := p.countSessions(cloud.cfg.JoinRetry / 2); got != 1 {
					t.Errorf("%d sessions before the server had time to return", got)
				}
				if c.returns {
					cloud.handshakeFrom(t, "again", extOf(p.url(), "java-1"))
				}
				if got := p.countSessions(goodbyeGrace); got != c.sessions {
					t.Errorf("%d sessions, want %d", got, c.sessions)
				}
			})
		})
	}
}

func TestServerThatNeverLinksBackIsInvitedAgain(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		p := newJavaPeer(t)
		for range 5 {
			p.deliver <- `{"channel":"/a","data":1}` // so that the first connects are answered
		}
		c, _ := runCloud(t, p, nil)
		if got := p.countSessions(c.cfg.MaxNetworkDelay + time.Second); got != 2 {
			t.Errorf("%d sessions, want 2", got)
		}
	})
}

func TestHalleysCometsNeedNoInvitation(t *testing.T) {
	c, _ := newTestCloud(t, func(cfg *Config) { cfg.Static = []string{urlB} })
	var reply client.Reply
	reply.Ext = `{"halley.received":0,"org.cometd.oort":{"oortId":"id-b","oortURL":"` + urlB + `"}}`
	c.links[urlB].onHandshake(reply)
	c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
	c.PeerGone("s1", true)
	if due := c.links[urlB].nextReverseLinkRequest(); !due.IsZero() {
		t.Errorf("the link would be ended at %v", due)
	}
}
