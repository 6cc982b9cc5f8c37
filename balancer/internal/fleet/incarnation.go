package fleet

import (
	"strings"

	"github.com/halleycomet/halley/internal/web/sticky"
)

// A comet that restarts at its address answers requests before gossip or a check has told its new tag. The sessions
// that it makes meanwhile must lead to it, so each Comet remembers the tag that was last seen at its address.

// NoteSession reports that c has made a session. Call it before the client gets the clientId. It takes no lock.
func (c *Comet) NoteSession(clientID string) {
	if tag, ok := sticky.ClientIDTag(clientID); ok {
		c.Current().noteTag(tag)
	}
}

func (c *Comet) noteTag(tag sticky.Tag) {
	if tag != "" && tag != c.latestTag() {
		seen := sticky.Tag(strings.Clone(string(tag))) // do not retain the whole answer
		c.seenTag.Store(&seen)
	}
}

// latestTag is the tag of the process at c's address, as far as it is known.
func (c *Comet) latestTag() sticky.Tag {
	if tag := c.seenTag.Load(); tag != nil {
		return *tag
	}
	return c.Tag
}

// WithTag returns the comet that makes or made the clientIds with a tag, or nil.
func (s *Snapshot) WithTag(tag sticky.Tag) *Comet {
	found := s.byTag[tag]
	if found != nil {
		return found
	}
	for _, c := range s.Comets {
		if c.latestTag() == tag && (found == nil || c.isBetterAddress(found)) {
			found = c
		}
	}
	return found
}

// Incarnation is one process of a comet. A [Comet] may outlast it: if it is listed, or until gossip tells of its
// restart.
type Incarnation struct {
	comet *Comet
	tag   sticky.Tag // empty if it is not known
}

// Incarnation returns the process that is at c's address now.
func (c *Comet) Incarnation() Incarnation {
	c = c.Current()
	return Incarnation{c, c.latestTag()}
}

// Has reports whether a session of owner belongs to this process. Without tags, all of them do.
func (i Incarnation) Has(owner *Comet, clientID string) bool {
	tag, ok := sticky.ClientIDTag(clientID)
	return i.comet == owner.Current() && (!ok || i.tag == "" || i.tag == tag)
}
