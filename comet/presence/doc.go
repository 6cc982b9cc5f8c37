// Package presence tells clients and programs which users are subscribed to a channel, in the whole cloud. A
// [node.Node] with PresenceChannels has one; see its method Presence.
//
// A user is present on a channel while a session of theirs is subscribed to exactly it, and for 10 s afterwards. Seti
// says whose a session is, also if that changes later. A session without a user is not counted.
//
// # Wire
//
// A client watches /rooms/1 by subscribing to /presence/rooms/1; see [comet.Server.Derive] for who may. It gets
//
//	{"users":["ann","bob"],"count":2}         first, and whenever what it knows must be replaced
//	{"joined":["cy"],"left":[],"count":3}     the changes since the message before
//	{"count":201}                             instead of either, above 200 users
//
// at most twice a second. A watcher whose full queue has dropped one of these gets a list again. A list that is
// larger than a client accepts is dropped, and tried again when the room changes. A subscribe with
// "ext":{"halley.presence":true} fails with 400::no_presence where no list is kept; any other gets an ordinary channel.
//
// Each comet keeps its own pairs of channel and user in its part of the shared map "halley.presence". The pairs of a
// comet that has left are orphans: the others keep them for 10 s. A comet that starts asks them on
// /oort/halley/presence for the pairs that it cannot get from their owners. It tells nothing before it has the answers,
// or 5 s have passed:
//
//	{"have":["<Oort URL>"]}
//	{"pairs":["/rooms/1\nann"],"millis":7000} as often as needed, and then {"done":true}
//
// # Limits
//
//   - A comet that restarts alone, or with all others, has nobody to ask. Its users join as they return. Nor has one
//     that is not told where the others are, until they have found it.
//   - A handover fills a link's queue to the half at most. The users in the rest join as they return.
//   - The clients of CometD's servers, and of comets without the channel in their configuration, are not counted. They
//     cannot watch either: there, the channels below /presence are ordinary ones.
//   - At each comet, a user is counted on at most 2,000 channels, and all pairs take at most 12 MiB: about 400,000 with
//     short names. A channel counts for at most 48 bytes. Further subscriptions work, but leave their user absent, which
//     is counted and logged.
//
// # Goroutines and locks
//
// Run has one goroutine that ends stays and writes to the shared map, and one that sends all messages to watchers.
// Presence.mu guards all tables. It comes after the locks of the cloud's components and of the map, and before Seti's
// and the comet's. Nothing is sent while it is held.
//
// [node.Node]: https://pkg.go.dev/github.com/halleycomet/halley/comet/node#Node
package presence
