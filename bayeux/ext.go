package bayeux

// Ext keys that Halley's comets use on their links. Other servers ignore them.
const (
	// ExtDelayed comes with [ErrorTooMany] in the reply to a subscribe whose turn has not come in time. The client should
	// repeat the subscribe in the same session.
	ExtDelayed = "halley.delayed"
	// ExtMaxMessageSize is sent with a handshake. It is the size in bytes of the largest message that
	// the client accepts. Larger ones are not sent to it.
	ExtMaxMessageSize = "halley.maxMessageSize"

	// ExtReceived is the number of messages, not counting replies, that the client has received in its session. The
	// client sends 0 with the handshake, and a server that supports it replies with 0. The client then sends the
	// current number with each connect, and from time to time as decimal digits in a pong frame. If a connection
	// breaks, the server resends the lost messages after the next connect. Halley's client for pages sends the number
	// with its connects too, but offers that with [ExtSession].
	ExtReceived = "halley.received"
)

// ExtStore is in the ext of a link's handshake if its comet has durable channels:
//
//	{"channels":["/orders/**"],"log":"<what tells its store from others, once that has answered>","up":true}
//
// A comet that has durable channels too replies with true. The link then publishes the same object on ChannelStore
// whenever it changes. Messages that the link's comet reads from the store are not sent over the link.
const (
	ExtStore     = "halley.store"
	ChannelStore = "/service/oort/store"
)

// ExtSession is sent with a handshake, as an object, to ask about the session. If the reply has "senders":true under
// the same key, ExtUser in the ext of a message is the user who has published it: no publisher can write it. From any other
// server, it may be forged. Likewise, with "times":true, a message that has a position has the time at which it was
// stored under "halley.storedAt", in RFC 3339.
const (
	ExtSession = "halley.session"
	ExtUser    = "halley.user"
)

// ExtPresence is sent with a subscribe, as true, by a client that expects a list of users there. Without it, a channel
// for which the server keeps no list is an ordinary one.
const ExtPresence = "halley.presence"

// ExtElsewhere is in the ext of replies with which a Halley comet sends a client to another comet. Its value is the
// reason, [ElsewhereLeaving] or [ElsewhereFull]. The comet adds it when it refuses a handshake for one of these
// reasons. While it shuts down, it also adds it when it replies to a connect for an unknown session. That is how a
// balancer learns that the comet is full or leaving. Clients ignore it.
const ExtElsewhere = "halley.elsewhere"

// The values of [ExtElsewhere].
const (
	ElsewhereLeaving = "leaving" // the comet is shutting down, or has stepped back
	ElsewhereFull    = "full"    // the comet has reached its limit of sessions
)
