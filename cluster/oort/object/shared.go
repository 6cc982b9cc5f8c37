package object

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/internal/loglimit"
)

const (
	// DefaultPartSize is how many bytes of JSON a comet's part may have. A CometD server takes messages of 64 KiB.
	DefaultPartSize = 60 << 10
	// MaxPartSize is the most that [PartSize] allows. A Halley comet takes messages of 16 MiB.
	MaxPartSize = 15 << 20
	// MaxItems is how many entries or elements a part may have.
	MaxItems = 500_000

	maxName = 200
)

var (
	// ErrTooLarge means that a change or a call was refused, since other comets might not take the part or the parameter.
	ErrTooLarge = errors.New("too large")
	// ErrNull means that a value is null in JSON, which CometD's objects cannot hold.
	ErrNull = errors.New("the value is null")
	// ErrClosed means that Close has been called.
	ErrClosed = errors.New("closed")
)

// Option is an option of a shared object or a service.
type Option struct{ partSize int }

// PartSize lets this comet's part have up to so many bytes of JSON, at most [MaxPartSize]. CometD servers that have the
// object need a ws.maxMessageSize of 4 KiB more.
func PartSize(bytes int) Option { return Option{bytes} }

// shared is an object of any kind and type: this comet's part, and what it knows of the others'.
type shared struct {
	// Fixed after construction.
	cloud          *oort.Cloud // nil for a comet that serves alone
	kind           kind
	name, url      string
	channel        string
	limit          int            // of the own part's size
	partAfterClose bayeux.RawJSON // what CometD servers keep as this comet's part after Close; empty: the last one
	log            *zap.Logger
	warnings       loglimit.Limiter
	unregister     func()

	mu         sync.RWMutex
	own        content
	version    int64
	peers      map[string]*peer // by URL
	listeners  []*listener
	checkTimer *time.Timer // runs while there are peers
	closed     bool
}

func newShared(cloud *oort.Cloud, name string, k kind, initial, blank bayeux.RawJSON, options []Option) (*shared, error) {
	s := &shared{
		cloud: cloud, kind: k, name: name, channel: channelPrefix + name, limit: DefaultPartSize, partAfterClose: blank,
		log: zap.NewNop(), warnings: loglimit.Limiter{Every: time.Minute, Burst: 3}, unregister: func() {},
		version: firstVersion(), peers: map[string]*peer{},
	}
	for _, option := range options {
		s.limit = option.partSize
	}
	if len(name) > maxName || !bayeux.ValidChannel(s.channel) || bayeux.IsWild(s.channel) || s.channel != bayeux.CleanChannel(s.channel) {
		return nil, s.wrapError(fmt.Errorf("the name must be fit to end a channel, and have at most %d bytes", maxName))
	}
	if s.limit < 1 || s.limit > MaxPartSize {
		return nil, s.wrapError(fmt.Errorf("PartSize %d is not from 1 to %d", s.limit, MaxPartSize))
	}
	var err error
	s.own, err = k.parse(initial, s.limit)
	if err != nil {
		return nil, s.wrapError(err)
	}
	if cloud == nil {
		return s, nil
	}
	s.url, s.log = cloud.URL(), cloud.Log().Named("object").With(zap.String("object", name))
	s.unregister, err = cloud.Register(oort.Component{
		Channels: []string{s.channel, servicePrefix + s.channel},
		OnJoin:   s.onJoin, OnLeave: s.onLeave, OnSubscribe: s.onSubscribe, OnMessage: s.onMessage,
	})
	if err != nil {
		return nil, s.wrapError(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// For those that have subscribed already. They must answer, since they see no new subscription if an object of this
	// name has only just been closed.
	s.broadcast(s.pushMessage(""))
	return s, nil
}

// versions has the highest version of all closed objects of this process.
var versions struct {
	sync.Mutex
	highest int64
}

// firstVersion returns a version above those of any earlier object of the same name, since CometD ignores lower ones. It
// leaves a gap, so that nobody applies an item to the earlier part.
func firstVersion() int64 {
	versions.Lock()
	defer versions.Unlock()
	return max(time.Now().UnixMicro(), versions.highest+2)
}

// Self returns the owner of this comet's part: its Oort URL, or nothing if it serves alone.
func (s *shared) Self() string { return s.url }

// Owners returns the Oort URLs of the comets whose parts are known here, with this one's, in ascending order.
func (s *shared) Owners() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Sorted(maps.Keys(s.partsByOwner()))
}

// Close takes this comet's part out of the cloud, forgets the others and stops the listeners. The name can be used again.
func (s *shared) Close() {
	s.mu.Lock()
	if !s.closed {
		s.closed = true
		s.version++
		last := s.partAfterClose
		if last == "" {
			last = s.own.toJSON()
		}
		s.broadcast(s.wholePartMessage(last, "").With(fieldClosed, "true"))
		for _, l := range s.listeners {
			l.stop()
		}
		s.listeners = nil
		for _, p := range s.peers {
			s.removePeer(p)
		}
		versions.Lock()
		versions.highest = max(versions.highest, s.version)
		versions.Unlock()
	}
	s.mu.Unlock()
	s.unregister()
}

// partsByOwner returns the known parts by owner. The lock is held.
func (s *shared) partsByOwner() map[string]content {
	all := map[string]content{s.url: s.own}
	for url, p := range s.peers {
		if p.part != nil {
			all[url] = p.part
		}
	}
	return all
}

// readPart calls f with the part of an owner, if it is known.
func (s *shared) readPart(owner string, f func(content)) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if owner == s.url {
		f(s.own)
	} else if p := s.peers[owner]; p != nil && p.part != nil {
		f(p.part)
	}
}

// lookupValue returns what the part of an owner has under a key.
func (s *shared) lookupValue(owner, key string) (value bayeux.RawJSON) {
	s.readPart(owner, func(c content) { value = c.get(key) })
	return value
}

// countItems returns the number of items in all parts.
func (s *shared) countItems() (items int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, c := range s.partsByOwner() {
		_, n := c.size()
		items += n
	}
	return items
}

// updateOwnPart changes the own part as decide says, and tells the cloud. Without an action, the object is the whole new part.
// Without an object, nothing changes.
func (s *shared) updateOwnPart(decide func(own content) (action string, object bayeux.RawJSON)) (changed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false, s.wrapError(ErrClosed)
	}
	action, object := decide(s.own)
	switch {
	case object == "":
		return false, nil
	case action == "":
		part, err := s.kind.parse(object, s.limit)
		if err != nil {
			return false, s.wrapError(err)
		}
		s.notifyDifference(s.url, s.own, part)
		s.own = part
		s.version++
		s.broadcast(s.wholePartMessage(part.toJSON(), ""))
	default:
		if err := s.own.applyItem(action, object, s.limit, s.changeNotifier(s.url)); err != nil {
			return false, s.wrapError(err)
		}
		s.version++
		s.broadcast(s.itemMessage(action, object))
	}
	return true, nil
}

// replaceOwnPart makes object the own part.
func (s *shared) replaceOwnPart(object bayeux.RawJSON) error {
	_, err := s.updateOwnPart(func(content) (string, bayeux.RawJSON) { return "", object })
	return err
}

// broadcast sends to all comets that have the object. The lock is held, so that versions leave in their order.
func (s *shared) broadcast(data bayeux.RawJSON) {
	if s.cloud == nil {
		return
	}
	if err := s.cloud.Broadcast(s.channel, data); err != nil {
		s.warnLimited("a change was not sent", s.url, err)
	}
}

func (s *shared) wrapError(err error) error { return fmt.Errorf("object %q: %w", s.name, err) }

func (s *shared) warnLimited(text, owner string, err error) {
	s.warnings.Log(s.log, zap.WarnLevel, text, zap.String("owner", owner), zap.String("error", fmt.Sprintf("%.200s", err)))
}
