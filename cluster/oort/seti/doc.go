// Package seti knows on which comets a user has sessions, and sends messages to a user wherever they are. It speaks the
// protocol of CometD's Seti, so Go and Java comets share their users. A [node.Node] has one; see its method Seti.
//
// # Guarantees
//
//   - A message reaches each session of its user at most once, subscribed or not, and nobody else. It is never kept.
//     The messages of one sender keep their order. If a link has lost some, the sessions of their users end when it is back.
//   - Other comets hear of a user's first session here, and of the end of the last, within 50 ms and the time on the
//     network. A node confirms a session's subscribe only when Halley's comets have heard of its user. A move waits likewise.
//     See [Seti.AwaitAnnounced] for the limits of that wait. Before it, a message from a comet that knows the user from
//     elsewhere may miss the session. A message for a user that nobody knows goes to all comets.
//   - A subscribe waits for a round trip, and for at most 0.5 ms more for each comet of the cloud. It waits for the full 50 ms
//     only while this comet is sending a long list.
//   - A comet's users are forgotten when it leaves the cloud: at its goodbye or restart, or when its session here
//     expires. After any cut or restart, all comets come to know the same users again.
//   - CometD's lists have no versions, and its servers resend only with the ack extension. Without that, a user who comes
//     and goes there within the round trip in which a link subscribes again may stay wrong until the user's next change.
//   - The names from all other comets take at most 256 MiB. A comet whose names do not fit gets all messages to users.
//   - Without users, there are no timers and no traffic but an empty list for each comet that joins.
//
// # Wire
//
// Every comet observes /seti/all and /seti/ID, where ID is its Oort URL with "_" for each run of characters other than
// letters and digits. The data of a message to a user, and that of a presence, are
//
//	{"userId":"bob","channel":"/private","data":…,"setiId":"<the sender's ID>"}
//	{"userIds":["bob"],"oortURL":"<the sender's>","presence":true,"replace":false,"alive":true}
//
// A presence tells who has come or gone. With "replace" it is the list of all the sender's users, which a comet gets
// when it begins to observe /seti/all. "alive":true asks for the receiver's list. This package sends lists in pieces of
// about 24 KiB, 16 every 50 ms. Only the first has "replace". Each has "halley.more", which is false in the last; CometD
// ignores it.
//
// Halley's comets also observe /seti/halley, for requests that CometD does not know:
//
//	{"id":1,"ask":"lookup" or "disconnect" or "expire" or "ping","userId":"bob"}
//	{"id":1,"count":1,"sessions":[…],"recent":[…]}
//
// With a "channel", "expire" only removes the user from that. A "ping" follows each round of presences in which a user has come.
//
// # Goroutines and locks
//
// Run has one goroutine that sends all presences, so that they are in order, and one that calls the presence listeners.
// Messages from other comets are handled by the goroutines of their links. Seti.mu guards all tables. It comes after the
// lock of the cloud's components, and before the cloud's and the comet's own. No callback runs while it is held.
//
// [node.Node]: https://pkg.go.dev/github.com/halleycomet/halley/comet/node#Node
package seti
