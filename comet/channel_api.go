package comet

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// Channel is a handle for a channel or pattern of a server. Getting one does not create the channel. A channel exists
// while it has subscribers at this comet, or while the program has a listener or an authorizer on it or has changed one
// of its settings. [SecurityPolicy] says what that means for clients.
//
// All handles with the same name refer to the same channel. The methods may be called from any
// goroutine, and from callbacks.
type Channel struct {
	srv  *Server
	name string
}

// Channel returns the channel or pattern with this name. If the name is invalid, the error wraps [bayeux.ErrChannel].
func (s *Server) Channel(name string) (*Channel, error) {
	if !bayeux.ValidChannel(name) {
		return nil, fmt.Errorf("comet: channel %q: %w", name, bayeux.ErrChannel)
	}
	return &Channel{s, bayeux.CleanChannel(name)}, nil
}

// Name returns the name, without a trailing slash.
func (c *Channel) Name() string { return c.name }

// Listener sees messages that are published on a channel, before subscribers get them. If it
// returns false, the message is deleted, and its publisher gets 404::message_deleted. It can change
// the message with the method Set.
//
// It is called without any lock, and may call everything in this package. It runs in the goroutine that handles the
// publisher's request, in the one that calls [Channel.Publish], or in that of the link to another comet. A slow
// listener delays this message, and later ones from the same publisher or link. If it panics, the message is deleted
// with 500::internal_error.
type Listener func(m *Message) bool

// AddListener adds a listener for messages published on the channel, or on those that match the
// pattern. Calling remove removes it. Listeners of the widest pattern are called first, those of
// the channel itself last, as in CometD.
func (c *Channel) AddListener(l Listener) (remove func()) {
	return c.srv.addListener(c.name, func(m *Message) bayeux.Error {
		if !l(m) {
			return bayeux.ErrorMessageDeleted
		}
		return ""
	})
}

// AddAuthorizer adds an authorizer for the channel, or for those that match the pattern. Calling
// remove removes it.
func (c *Channel) AddAuthorizer(a Authorizer) (remove func()) {
	e := &callbackEntry[Authorizer]{a}
	c.updateRegistration(func(r *registration) { r.authorizers = append(slices.Clip(r.authorizers), e) })
	return func() { c.updateRegistration(func(r *registration) { r.authorizers = withoutEntry(r.authorizers, e) }) }
}

// AddSubscriptionListener adds a listener for subscriptions to exactly this channel or pattern.
// Calling remove removes it.
func (c *Channel) AddSubscriptionListener(l SubscriptionListener) (remove func()) {
	e := &callbackEntry[SubscriptionListener]{l}
	c.updateRegistration(func(r *registration) { r.subscriptions = append(slices.Clip(r.subscriptions), e) })
	return func() {
		c.updateRegistration(func(r *registration) { r.subscriptions = withoutEntry(r.subscriptions, e) })
	}
}

// SetPersistent keeps the channel in existence even if nobody uses it.
func (c *Channel) SetPersistent(on bool) {
	c.updateRegistration(func(r *registration) { r.flags.persistent = on })
}

// SetLazy sets whether messages on the channel, or on the channels that match the pattern, are lazy. A lazy message is
// not sent at once. It is sent with the next non-lazy message, with the next answer, or after [Config.MaxLazyTimeout].
func (c *Channel) SetLazy(on bool) { c.updateRegistration(func(r *registration) { r.flags.lazy = on }) }

// SetLazyTimeout sets how long lazy messages of the channel may wait. A positive timeout makes the
// channel lazy, any other makes it not lazy, as in CometD.
func (c *Channel) SetLazyTimeout(d time.Duration) {
	c.updateRegistration(func(r *registration) { r.flags.lazyTimeout, r.flags.lazy = max(0, d), d > 0 })
}

// SetBroadcastToPublisher sets whether a publisher that is also a subscriber gets its own messages. It applies to the
// channel, or to all channels that match the pattern. The default is [Config.BroadcastToPublisher].
func (c *Channel) SetBroadcastToPublisher(on bool) {
	c.updateRegistration(func(r *registration) {
		r.flags.toPublisher = -1
		if on {
			r.flags.toPublisher = 1
		}
	})
}

func (c *Channel) updateRegistration(edit func(*registration)) { c.srv.registered.update(c.name, edit) }

// Subscribers returns the sessions that have subscribed to exactly this channel or pattern, in no
// particular order. Other comets are not included.
func (c *Channel) Subscribers() []*Session { return c.srv.channels.clientsOf(c.name) }

// Exists reports whether the channel exists.
func (c *Channel) Exists() bool { return c.srv.channelExists(c.name) }

// ErrDeleted is returned by [Channel.Publish] if a listener or extension has deleted the message.
var ErrDeleted = errors.New("the message was deleted")

// Publish publishes data on the channel, at this comet and at the others of its cloud. No policy or authorizer is
// asked, but listeners and extensions see the message and may delete it ([ErrDeleted]). The data is a [bayeux.RawJSON],
// a [Payload], or anything that encoding/json can encode. The argument from is the sending session, and may be nil. If
// it is not, listeners see it as Message.From, and [Channel.SetBroadcastToPublisher] applies to it. Its user (see
// [IdentityPolicy]) is also the author of a durable message, which only an erasure sees. Publishing to a pattern is an error.
//
// When Publish returns, the message is in the queue of every subscriber at this comet. Service
// channels have no subscribers: only listeners at this comet get the message. Messages below /oort/ and /seti/
// reach only listeners and other comets, even if a session has subscribed to /**.
//
// Unlike [Server.Publish], it does not wait until the links have written the message. If this process dies at once,
// sessions at other comets can miss the message without being told.
//
// On a durable channel, Publish returns when the store has the message, and subscribers get it a moment later. It waits
// at most 8 s, and its error may then wrap [bayeux.ErrorNotKept] or [bayeux.ErrorStoreTimeout].
func (c *Channel) Publish(from *Session, data any) error {
	if bayeux.KindOf(c.name) == bayeux.Meta || bayeux.IsWild(c.name) {
		return fmt.Errorf("comet: publish to %s: %w", c.name, bayeux.ErrChannel)
	}
	in, err := newMessage(c.name, data)
	if err != nil {
		return fmt.Errorf("comet: publish to %s: %w", c.name, err)
	}
	m := &Message{Message: in, From: from}
	see := func(*bayeux.Message) *Message { return m }
	a, bad := c.srv.routePublish(c.name, in, see, (*session)(from), audience{clients: true, peers: true})
	if bad != "" {
		return fmt.Errorf("comet: publish to %s: %w (%s)", c.name, ErrDeleted, bad)
	}
	if a != nil {
		if bad := c.srv.appendToStore(a); bad != "" {
			return fmt.Errorf("comet: publish to %s: %w", c.name, bad)
		}
	}
	return nil
}

// Payload is data with an ext of its own, such as that of comet/ext/binary.
type Payload interface {
	// Payload returns the message's data, and its ext, which may be empty.
	Payload() (data, ext bayeux.RawJSON)
}

// newMessage makes a message as a client would send it.
func newMessage(channel string, data any) (*bayeux.Message, error) {
	m := &bayeux.Message{Raw: "{}"}
	m.Set("channel", bayeux.String(bayeux.CleanChannel(channel)))
	if p, ok := data.(Payload); ok {
		data, ext := p.Payload()
		m.Set("data", data)
		if ext != "" {
			m.Set("ext", ext)
		}
		return m, nil
	}
	text, err := bayeux.JSON(data)
	if err != nil {
		return nil, err
	}
	m.Set("data", text)
	return m, nil
}
