package oort

import (
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"go.uber.org/zap"
)

// peer is a comet that has handshaken with this one: the session of its link to us.
// (CometD: ServerCometInfo.) All fields are guarded by the cloud's mu.
type peer struct {
	session string
	id, url string
	joined  bool // its join was received
}

// PeerHandshake accepts or refuses the handshake of another comet. The argument raw is the value of [ExtKey] in the
// handshake's ext. The first result is the value for the same key in the reply. As in CometD, it is set even for a
// refusal, unless raw is not an object.
func (c *Cloud) PeerHandshake(sessionID string, raw bayeux.RawJSON) (bayeux.RawJSON, bool) {
	ext, ok := parseExt(raw)
	if !ok {
		c.refused(RefusedMalformed, &ext)
		return "", false
	}
	why := c.me.check(&ext)
	if why == "" {
		why = c.admit(sessionID, &ext)
	}
	if why != "" {
		c.refused(why, &ext)
	}
	if why == RefusedSelf && ext.ID == c.me.id {
		c.closeLinkToSelf(ext.CometURL)
	}
	return c.me.reply(), why == ""
}

// admit registers an authenticated comet as a peer and connects back to it.
func (c *Cloud) admit(sessionID string, ext *handshakeExt) Refusal {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closing {
		return RefusedLeaving
	}
	p := &peer{session: sessionID, id: ext.ID, url: ext.URL}
	if old := c.peers[ext.ID]; old != nil {
		// The same incarnation again: use the newer session, and keep the join state.
		p.joined = old.joined
		c.forget(old)
	} else {
		for _, old := range c.peers {
			if old.url == ext.URL {
				c.log.Info("a comet has been restarted", zap.String("url", ext.URL))
				c.forget(old)
			}
		}
		if len(c.peers) >= c.cfg.MaxLinks {
			return RefusedFull
		}
	}
	c.peers[p.id], c.sessions[p.session] = p, p

	l := c.linkTo(ext.URL)
	if l == nil && ext.AliasURL != "" {
		// The peer is connecting back. AliasURL is the URL that we dialled, so it identifies our link.
		l = c.links[ext.AliasURL]
	}
	if l == nil {
		if l = c.ensure(ext.URL, ext.CometURL, time.Now()); l == nil {
			return "" // the peer gets our messages, but not the reverse; ensure has logged it
		}
	}
	l.goodbye, l.refusals = time.Time{}, 0
	if l.gossip != gossipUp {
		l.gossip = gossipNone // the peer is alive, whatever gossip said
	}
	switch {
	case l.peerID != "" && l.peerID != ext.ID:
		c.restart(l) // our session, connected or not, was with an incarnation that is gone
	case !l.state.connected():
		c.dialSoon(l) // the peer is back
	case l.peerID == ext.ID:
		c.transition(l, evPeer)
	}
	return ""
}

// forget takes a peer out and has its session ended. The lock is held.
func (c *Cloud) forget(p *peer) {
	delete(c.sessions, p.session)
	if c.peers[p.id] == p {
		delete(c.peers, p.id)
	}
	c.drops = append(c.drops, p.session)
	c.components.signal()
	c.signal()
}

// closeLinkToSelf stops the link that led to this very comet under another name.
func (c *Cloud) closeLinkToSelf(dialled string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.links[dialled]; l != nil && l.state != Closed {
		c.log.Warn("a link leads to this comet itself and is closed", zap.String("url", dialled))
		l.static, l.gossip = false, gossipLeft
		c.signal()
	}
}

// PeerMessage handles a message that an accepted peer has published on one of the cloud's own
// channels.
func (c *Cloud) PeerMessage(sessionID string, m *bayeux.Message) {
	switch m.Channel {
	case channelJoin:
		c.peerJoin(sessionID, m.Data)
	case channelCloud:
		c.peerCloud(sessionID, m.Data)
	default:
		c.componentMessage(c.peerID(sessionID), m)
	}
}

// peerJoin takes the join of a peer. (CometD: JoinListener.) Before CometD 3.0.9, only the handshake has the id.
func (c *Cloud) peerJoin(sessionID string, data bayeux.RawJSON) {
	id, u := data.Field("oortId").Text(), data.Field("oortURL").Text()
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.sessions[sessionID]
	if p == nil {
		return
	}
	if id != "" && id != p.id || u != p.url {
		c.warn("join", "a comet joins as another than it shook hands as", zap.String("url", p.url), zap.String("joins-as", truncate(u)),
			zap.String("id", p.id), zap.String("joins-as-id", truncate(id)))
		return
	}
	if l := c.linkTo(p.url); l != nil {
		l.oldJoin = id == ""
	}
	if !p.joined {
		p.joined = true
		c.components.signal()
		c.signal()
		c.log.Info("comet has joined", zap.String("url", p.url), zap.String("id", p.id))
	}
}

// peerCloud handles a peer's list of known comets, and links to those that are new to us. (CometD:
// CloudListener.) Lists from sessions that are not peers are ignored.
func (c *Cloud) peerCloud(sessionID string, data bayeux.RawJSON) {
	urls, ok := data.Strings()
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.sessions[sessionID]
	if p == nil || c.closing {
		return
	}
	if !ok || strings.HasPrefix(string(data), `"`) {
		c.warn("cloud-list", "a comet announced something that is no list", zap.String("url", p.url))
		return
	}
	now := time.Now()
	for _, u := range urls {
		if c.me.has(u) || c.linkTo(u) != nil {
			continue
		}
		if err := checkURL(u); err != nil {
			c.warn("cloud-url", "a comet announced an unusable URL", zap.String("url", p.url), zap.Error(err))
			continue
		}
		if c.ensure(u, "", now) == nil {
			return
		}
	}
}

// PeerGone reports that the session of a peer has ended, by its goodbye or because it was silent
// for too long. As in CometD, the link to a comet that has said goodbye is closed, unless the
// configuration or the cluster names that comet. The link to a silent one is kept, since it may
// return. See also inviteBack.
func (c *Cloud) PeerGone(sessionID string, disconnected bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.sessions[sessionID]
	if p == nil {
		return // replaced, or never taken in
	}
	delete(c.sessions, sessionID)
	delete(c.peers, p.id)
	c.components.signal()
	c.log.Info("comet has left", zap.String("url", p.url), zap.Bool("goodbye", disconnected))
	if l := c.linkTo(p.url); l != nil && disconnected {
		l.goodbye = time.Now()
		l.late = true // not to be waited for any more
		c.confirmAll()
		c.signal()
	}
}

// refused counts and logs a refused handshake.
func (c *Cloud) refused(why Refusal, ext *handshakeExt) {
	c.counts.refused[why].Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.warn("refused-"+string(why), "a comet's handshake is refused", zap.String("reason", string(why)),
		zap.String("its-url", truncate(ext.URL)), zap.String("contacts", truncate(ext.CometURL)))
}

// truncate keeps what a stranger sent from filling the log.
func truncate(s string) string {
	if len(s) > maxURLLen {
		return s[:maxURLLen]
	}
	return s
}
