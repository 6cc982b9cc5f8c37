package comet

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
)

// This file decides which members of a publish's ext go on to subscribers, other comets and the store. Clients' extensions
// add credentials of any form to every message, so only the members that are known to be harmless do.

// binaryExt marks a message of CometD's binary extension, which subscribers cannot decode without it.
const binaryExt = "binary"

// ownExtPrefix begins the names of Halley's own members.
const ownExtPrefix = "halley."

// checkPublishExt checks an entry of [Config.PublishExt].
func checkPublishExt(name string) error {
	switch {
	case name == "" || strings.Contains(name, "*"):
		return errors.New("name each field exactly, because a wildcard would also pass credentials on")
	case strings.HasPrefix(name, ownExtPrefix):
		return errors.New("names that begin with " + ownExtPrefix + " are reserved")
	}
	return nil
}

// SetExt changes a key in the message's ext object. An empty value removes it. Subscribers get the key whatever
// [Config.PublishExt] says.
func (m Message) SetExt(key string, value bayeux.RawJSON) {
	m.Message.SetExt(key, value)
	if m.sentExt != nil {
		*m.sentExt = m.sentExt.With(key, "")
	}
}

// extOfClient returns what a client has put into the ext of m, which may be nil.
func (m *Message) extOfClient() bayeux.RawJSON {
	if m == nil || m.sentExt == nil {
		return ""
	}
	return *m.sentExt
}

// extMember is a member of an ext.
type extMember struct {
	name  string
	value bayeux.RawJSON
}

// withoutPrivateExt returns a publish without the members of its ext that are meant only for this comet. clientExt is the ext
// as a remote client sent it, or empty. The function runs after the listeners and extensions, which may check those members.
// It never changes m, which a listener may have kept.
func (s *Server) withoutPrivateExt(m *bayeux.Message, clientExt bayeux.RawJSON) *bayeux.Message {
	isPrivate := map[string]bool{}
	clientExt.Members(func(name string, _ bayeux.RawJSON) {
		if name != binaryExt && !slices.Contains(s.cfg.PublishExt, name) {
			isPrivate[name] = true
		}
	})
	var kept []extMember
	hasRemoved := false
	m.Raw.Field("ext").Members(func(name string, value bayeux.RawJSON) {
		// With resume.Ext, any publisher could move the positions of subscribers.
		if name == resume.Ext || isPrivate[name] {
			hasRemoved = true
			s.removedExt.logOnce(s.log, name)
		} else {
			kept = append(kept, extMember{name, value})
		}
	})
	if hasRemoved {
		m = new(*m)
		m.Set("ext", encodeExt(kept))
	}
	return m
}

// encodeExt returns an object with these members, or nothing if there are none.
func encodeExt(members []extMember) bayeux.RawJSON {
	if len(members) == 0 {
		return ""
	}
	texts := make([]string, len(members))
	for i, member := range members {
		texts[i] = string(bayeux.String(member.name) + ":" + member.value)
	}
	return bayeux.RawJSON("{" + strings.Join(texts, ",") + "}")
}

// Clients choose the names in an ext, so the log takes only this many, and this many bytes of each.
const maxRemovedNames, maxRemovedNameBytes = 32, 64

// removedNames remembers the removed members that the log has named. Its lock is a leaf.
type removedNames struct {
	mu     sync.Mutex
	logged map[string]bool
}

// logOnce tells the operator of a member that subscribers may miss, such as a signature.
func (r *removedNames) logOnce(log *zap.Logger, name string) {
	if strings.HasPrefix(name, ownExtPrefix) {
		return
	}
	name = name[:min(len(name), maxRemovedNameBytes)]
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.logged[name] || len(r.logged) == maxRemovedNames {
		return
	}
	if r.logged == nil {
		r.logged = make(map[string]bool)
	}
	r.logged[strings.Clone(name)] = true // The name must not keep its whole request in memory.
	log.Info("removed a field from the ext of a client's publish; add it to publish-ext if subscribers need it", zap.String("field", name))
}
