package oort

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestPeerIsConnectedBackTo(t *testing.T) {
	c, _ := newTestCloud(t, func(cfg *Config) { cfg.Aliases = []string{"http://a.example/cometd"} })
	ext := extOf(urlB, "id-b")
	ext.CometURL = "http://a.example/cometd"
	c.handshakeFrom(t, "s1", ext)
	equal(t, "links", c.linkURLs(), []string{urlB})
	if got := c.links[urlB].alias; got != ext.CometURL {
		t.Errorf("connecting back, the alias is %q", got)
	}
	// Handshaking again makes no second link.
	c.handshakeFrom(t, "s2", ext)
	equal(t, "links", c.linkURLs(), []string{urlB})
}

func TestConnectingBackUnderAnAliasMakesNoSecondLink(t *testing.T) {
	const alias = "http://b.example/cometd"
	c, _ := newTestCloud(t, func(cfg *Config) { cfg.Static = []string{alias} })
	ext := extOf(urlB, "id-b")
	ext.AliasURL = alias
	c.handshakeFrom(t, "s1", ext)
	equal(t, "links", c.linkURLs(), []string{alias})
}

func TestRefusedHandshake(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	bad := extOf(urlB, "id-b")
	bad.Secret = encodeSecret("wrong")
	reply, ok := c.PeerHandshake("s1", mustJSON(bad))
	if ok || reply != c.self.replyExt() {
		t.Errorf("wrong secret: %v, %s", ok, reply)
	}
	if reply, ok := c.PeerHandshake("s1", `"no object"`); ok || reply != "" {
		t.Errorf("no object: %v, %s", ok, reply)
	}
	// Messages from a refused session are ignored.
	c.PeerMessage("s1", &bayeux.Message{Channel: channelCloud, Data: bayeux.RawJSON(`["` + urlC + `"]`)})
	c.PeerGone("s1", true)
	equal(t, "links", c.linkURLs(), nil)
	if n := c.counts.refused[refusedSecret].Load(); n != 1 {
		t.Errorf("%d counted for the secret", n)
	}
	if n := c.counts.refused[refusedMalformed].Load(); n != 1 {
		t.Errorf("%d counted as malformed", n)
	}
}

func TestNewerSessionOfOneIncarnationStands(t *testing.T) {
	c, f := newTestCloud(t, nil)
	c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
	c.PeerMessage("s1", &bayeux.Message{Channel: channelJoin, Data: mustJSON(joinData{"id-b", urlB})})
	c.handshakeFrom(t, "s2", extOf(urlB, "id-b"))
	c.dropReplacedSessions()
	equal(t, "dropped", f.dropped, []string{"s1"})
	if p := c.peers["id-b"]; p.session != "s2" || !p.joined {
		t.Errorf("peer is %+v", *p)
	}
	c.PeerGone("s1", true) // ignored: that session was replaced
	if c.peers["id-b"] == nil || !c.links[urlB].goodbyeAt.IsZero() {
		t.Error("the end of the older session was taken for the end of the newer")
	}
}

func TestRestartedPeerReplacesTheOld(t *testing.T) {
	c, f := newTestCloud(t, nil)
	c.handshakeFrom(t, "s1", extOf(urlB, "old"))
	l := c.joinedLink(urlB, "old")
	aborted := false
	l.cancelClient = func() { aborted = true }
	c.handshakeFrom(t, "s2", extOf(urlB, "new"))
	c.dropReplacedSessions()
	equal(t, "dropped", f.dropped, []string{"s1"})
	if c.peers["old"] != nil || c.peers["new"] == nil {
		t.Errorf("peers: %v", c.peers)
	}
	if !aborted {
		t.Error("the link to the old incarnation goes on")
	}
}

// A comet that restarts quickly is dialled at once, without waiting for the old link's backoff.
func TestReturnedPeerIsDialledAtOnce(t *testing.T) {
	for _, tt := range []struct {
		name    string
		happens func(c *Cloud, l *link)
		aborted bool
	}{
		{"the connection to the old incarnation was lost", func(c *Cloud, l *link) {
			l.connectionChanged(evCut)
			c.handshakeFrom(t, "s2", extOf(urlB, "new"))
		}, true},
		{"the same, told by the cluster", func(c *Cloud, l *link) {
			l.connectionChanged(evCut)
			c.applyView(&cluster.View{Nodes: []cluster.Node{cometNode(urlB, "2", cluster.Up, 2)}})
		}, true},
		{"the session was ended, and the next attempt pauses", func(c *Cloud, l *link) {
			l.connectionChanged(evEnded)
			l.onRetry(errors.New("connection refused"))
			c.handshakeFrom(t, "s2", extOf(urlB, "new"))
		}, true},
		{"a handshake is on its way", func(c *Cloud, l *link) {
			l.connectionChanged(evEnded)
			l.clientConfig().HandshakeExt()
			c.handshakeFrom(t, "s2", extOf(urlB, "new"))
		}, false},
		{"a handshake was on its way to the old incarnation", func(c *Cloud, l *link) {
			l.connectionChanged(evEnded)
			l.clientConfig().HandshakeExt()
			c.handshakeFrom(t, "s2", extOf(urlB, "new"))
			l.onRetry(errors.New("connection reset"))
		}, true},
		{"it was not restarted: the session may be taken up again", func(c *Cloud, l *link) {
			l.connectionChanged(evCut)
			time.Sleep(time.Minute)
			c.handshakeFrom(t, "s2", extOf(urlB, "old"))
		}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				c, _ := newTestCloud(t, nil)
				c.applyView(&cluster.View{Nodes: []cluster.Node{cometNode(urlB, "1", cluster.Up, 1)}})
				c.handshakeFrom(t, "s1", extOf(urlB, "old"))
				l := c.joinedLink(urlB, "old")
				aborted := false
				l.cancelClient, l.retryNow = func() { aborted = true }, func() {}
				tt.happens(c, l)
				if aborted != tt.aborted {
					t.Errorf("dialled anew at once: %v, want %v", aborted, tt.aborted)
				}
			})
		})
	}
}

func TestPeerHandshakeLetsAWaitingLinkJoin(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	l := c.ensureLink(urlB, "", time.Now())
	c.mu.Lock()
	c.applyLinkEvent(l, evAccepted)
	l.peerID, l.peerURL = "id-b", urlB
	c.mu.Unlock()
	if tk := c.nextTask(l); len(tk.requests) != 0 {
		t.Fatal("joins before the peer has shaken hands")
	}
	c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
	if got := c.stateOf(urlB); got != Joining {
		t.Errorf("link is %v", got)
	}
}

func TestAnnouncedComets(t *testing.T) {
	c, _ := newTestCloud(t, func(cfg *Config) { cfg.MaxLinks = 4 })
	c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
	say := func(session string, data bayeux.RawJSON) {
		c.PeerMessage(session, &bayeux.Message{Channel: channelCloud, Data: data})
	}
	say("forged", `["http://evil.example/cometd"]`)
	say("s1", `"http://no-list.example/cometd"`)
	say("s1", `{"a":1}`)
	say("s1", `[1]`)
	say("s1", "")
	equal(t, "links", c.linkURLs(), []string{urlB})
	say("s1", mustJSON([]string{urlA, urlB, "file:///x", "javascript:x", urlC}))
	equal(t, "links", c.linkURLs(), []string{urlB, urlC})
	many := make([]string, 100)
	for i := range many {
		many[i] = fmt.Sprintf("http://10.0.0.%d/cometd", i)
	}
	say("s1", mustJSON(many))
	if n := len(c.linkURLs()); n != 4 {
		t.Errorf("%d links, at most 4 are allowed", n)
	}
	// At MaxLinks, a comet that we cannot dial may still link to us: peers are limited separately.
	for i := range 4 {
		ext := extOf(fmt.Sprintf("http://10.0.1.%d/cometd", i), fmt.Sprint("id-", i))
		if _, ok := c.PeerHandshake(fmt.Sprint("t", i), mustJSON(ext)); ok != (i < 3) {
			t.Errorf("handshake %d: %v", i, ok)
		}
	}
	if n := c.counts.refused[refusedFull].Load(); n != 1 {
		t.Errorf("%d refused as too many", n)
	}
}

func TestJoinOfAnotherIsNotTaken(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
	for _, data := range []joinData{{"id-c", urlB}, {"id-b", urlC}, {}} {
		c.PeerMessage("s1", &bayeux.Message{Channel: channelJoin, Data: mustJSON(data)})
	}
	c.PeerMessage("s2", &bayeux.Message{Channel: channelJoin, Data: mustJSON(joinData{"id-b", urlB})})
	if c.peers["id-b"].joined {
		t.Error("joined by what another said")
	}
	c.PeerMessage("s1", &bayeux.Message{Channel: channelJoin, Data: mustJSON(joinData{"id-b", urlB})})
	if !c.peers["id-b"].joined {
		t.Error("not joined by its own word")
	}
}

func TestSilentPeerIsDialledOnAndOneThatSaidGoodbyeIsNot(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	now := time.Now()
	keep := func(l *link) bool {
		k, _ := l.shouldKeep(now, time.Minute)
		return k
	}
	c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
	c.PeerGone("s1", false)
	l := c.links[urlB]
	if !keep(l) {
		t.Error("a comet that fell silent is not dialled on")
	}
	c.handshakeFrom(t, "s2", extOf(urlB, "id-b"))
	c.PeerGone("s2", true)
	if keep(l) {
		t.Error("a comet that said goodbye is dialled on")
	}
	c.handshakeFrom(t, "s3", extOf(urlB, "id-b"))
	if !keep(l) {
		t.Error("a comet that came back is not dialled")
	}
	if c.peers["id-b"] == nil || len(c.sessions) != 1 {
		t.Errorf("sessions: %v", c.sessions)
	}
}

func TestLinkToItselfIsClosed(t *testing.T) {
	const alias = "http://a.example/cometd"
	c, _ := newTestCloud(t, func(cfg *Config) { cfg.Static = []string{urlA, alias, urlB} })
	equal(t, "links", c.linkURLs(), []string{urlB, alias})
	ext := extOf(urlA, c.ID())
	ext.CometURL = alias
	if _, ok := c.PeerHandshake("s1", mustJSON(ext)); ok {
		t.Fatal("accepted itself")
	}
	c.reconcileLinks(func(l *link) { l.cancel = func() {} })
	equal(t, "links", c.linkURLs(), []string{urlB})
}

func TestNobodyIsTakenInWhileLeaving(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	c.beginShutdown()
	if _, ok := c.PeerHandshake("s1", mustJSON(extOf(urlB, "id-b"))); ok {
		t.Error("accepted")
	}
	equal(t, "links", c.linkURLs(), nil)
}

func TestJoinMayLackItsID(t *testing.T) {
	for data, want := range map[bayeux.RawJSON]bool{
		`{"oortURL":"` + urlB + `"}`:                    true,
		`{"oortURL":"` + urlB + `","oortId":"another"}`: false,
		`{"oortURL":"` + urlC + `"}`:                    false,
		`{}`:                                            false,
	} {
		c, _ := newTestCloud(t, nil)
		c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
		c.PeerMessage("s1", &bayeux.Message{Channel: channelJoin, Data: data})
		if got := c.Peers()[0].Member; got != want {
			t.Errorf("%s: joined is %v", data, got)
		}
	}
}

func TestWhichRefusalsLeadToSHA1(t *testing.T) {
	for _, c := range []struct {
		gossip     gossipState
		text, want string
	}{
		{gossipNone, "403::Handshake denied", encodeOldSecret("s")},
		{gossipUp, "403::handshake_denied", encodeSecret("s")},
		{gossipNone, "", encodeSecret("s")}, // a second session
	} {
		cloud, _ := newTestCloud(t, func(cfg *Config) { cfg.Static = []string{urlB} })
		l := cloud.links[urlB]
		l.gossip = c.gossip
		l.onRetry(&client.ReplyError{Channel: bayeux.MetaHandshake, Text: c.text})
		if got := cloud.self.withSecret(l.secretIndex).secret; got != c.want {
			t.Errorf("%+v: offers %s", c, got)
		}
	}
}
