package oort

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
)

// countSessions returns how many handshakes the peer has accepted when some virtual time has passed.
func (p *javaPeer) countSessions(after time.Duration) int {
	<-time.After(after)
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.session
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
			synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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
	if due := c.links[urlB].promptDue(); !due.IsZero() {
		t.Errorf("the link would be ended at %v", due)
	}
}
