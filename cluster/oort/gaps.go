package oort

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/cluster"
)

// missingLink is a comet that is up in the gossip, but not linked with this one in both directions.
type missingLink struct {
	comet, url string
	reason     missingReason
	err        error // the details, for the log
}

// missingReason is why a link is missing, and a metric label.
type missingReason string

const (
	missingRefused     missingReason = "refused"
	missingCertificate missingReason = "certificate"
	missingOneWay      missingReason = "one_way"
	missingConnection  missingReason = "no_connection"
)

// missingTexts go to whoever checks this comet. So they contain no address, and nothing that a peer has sent.
var missingTexts = map[missingReason]string{
	missingRefused:     "it refuses the handshake; is the Oort secret the same?",
	missingCertificate: "its certificate is not trusted",
	missingOneWay:      "it does not link back; its log says why",
	missingConnection:  "no connection",
}

// linkReport is the result of the last check of the links. Immutable.
type linkReport struct {
	cutOff  bool
	noStore bool          // other comets reach the store, and this one does not
	missing []missingLink // by name
}

// maxNamed bounds the comets that a report's text names.
const maxNamed = 5

// String explains why the comet has stepped back.
func (r *linkReport) String() string {
	if r.noStore {
		return "cut off from the store of durable channels, which other comets reach"
	}
	if len(r.missing) == 0 {
		return "was cut off from the cloud, and is about to return"
	}
	var named []string
	for _, g := range r.missing[:min(len(r.missing), maxNamed)] {
		named = append(named, fmt.Sprintf("%s (%s)", g.comet, missingTexts[g.reason]))
	}
	if more := len(r.missing) - len(named); more > 0 {
		named = append(named, fmt.Sprintf("and %d more", more))
	}
	return "cut off from the cloud: cannot reach " + strings.Join(named, ", ")
}

// surveyLinks compares the links with a view. It returns this comet with its present numbers of links
// (zero if the view lacks it), and the comets that are up without a two-way link.
func (c *Cloud) surveyLinks(v *cluster.View) (self cluster.Node, unlinked []cluster.Node, gaps []missingLink) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range v.Nodes {
		switch {
		case n.Role != cluster.RoleComet || !n.State.Live():
		case c.self.isOwnURL(n.URL):
			if !n.Started.Before(self.Started) {
				self = n
			}
		case n.State == cluster.Up:
			l := c.linkTo(n.URL)
			if l != nil && l.duplicateOf != nil {
				l = l.duplicateOf
			}
			if l == nil || !l.isTwoWay() {
				unlinked, gaps = append(unlinked, n), append(gaps, explainMissingLink(&n, l))
			}
		}
	}
	self.Links, self.Inbound = 0, 0
	for _, p := range c.peers {
		if slices.ContainsFunc(unlinked, func(n cluster.Node) bool { return n.URL == p.url }) {
			self.Inbound++
		}
	}
	for _, l := range c.links {
		if l.isTwoWay() {
			self.Links++
		}
	}
	// Two incarnations may share a name, but a metric has each label once.
	return self, unlinked, slices.CompactFunc(gaps, func(a, b missingLink) bool { return a.comet == b.comet })
}

// isTwoWay reports whether both comets have joined each other. The lock is held.
func (l *link) isTwoWay() bool {
	p := l.cloud.peers[l.peerID]
	return l.state == Joined && p != nil && p.joined
}

// explainMissingLink says why l, which may be nil, is no two-way link to n. The lock is held.
func explainMissingLink(n *cluster.Node, l *link) missingLink {
	g := missingLink{comet: n.Name, url: n.URL, reason: missingConnection, err: errors.New("it is not dialled")}
	if l == nil {
		return g
	}
	var refusal *client.ReplyError
	switch g.err = l.whyUnjoined(); {
	case l.state == Joined:
		g.reason, g.err = missingOneWay, errors.New("it has not joined this comet")
	case l.state.isConnected():
		g.reason = missingOneWay
	case client.IsCertificateError(l.lastErr):
		g.reason = missingCertificate
	case l.state == Refused && errors.As(l.lastErr, &refusal):
		g.reason = missingRefused
	}
	return g
}
