// Package oort links a comet to the other comets of its cloud. It speaks the wire protocol of CometD's Oort, so
// Go and Java comets can form one cloud. "CometD" below means 5.0 to 8.0; "Older versions" says what differs
// back to 2.7.
//
// # Overview
//
//	clients ──▶ comet A ──link of A──▶ comet B ◀── clients
//	                 ◀──link of B────
//
// Every comet opens one link to every other comet. A link is an ordinary Bayeux session at the Oort URL of the
// other comet, over WebSocket or else long-polling. What is published at B reaches A over the link that A has
// opened, because A has subscribed there. Messages that arrive over a link are delivered to local clients only,
// never to another comet, so each crosses one link.
//
// A comet links to the comets in the cluster's views ([Members]), to those in [Config.Static], to those that link to it
// with the right secret, and to any comet announced by one of the above. It never dials a URL learned from any other
// source. The number of links is limited.
//
// # Handshake
//
// The handshake of a link carries
//
//	"ext":{"org.cometd.oort":{"oortURL":"<own URL>","oortId":"<UUID of this start>",
//	  "oortSecret":"<base64 of SHA-512 of the secret>","cometURL":"<URL dialled>",
//	  "oortAliasURL":"<URL under which the other side had contacted us>"}}
//
// with oortAliasURL only when connecting back. The reply, even a refusal, carries {"oortURL","oortId"} of the comet
// that answers. CometD leaves checking the secret to the application; this package always checks it, in constant time.
// Like CometD, it also checks that cometURL is the receiver's URL. A comet that handshakes with itself is refused for
// good. Other refused comets are advised to try again, since the cause may be fixed at either end. If one incarnation
// (one run of a comet) opens two sessions, the newer one is kept. A new incarnation at a known URL replaces the old
// one.
//
// A comet with [Config.OtherSecrets] accepts each of its secrets. When its own handshake is refused, it offers the next.
//
// Two more fields, "halley.received" and "halley.maxMessageSize", are ignored by CometD:
//
//   - With "halley.received", the link counts the messages it receives and reports the count with each connect, and
//     from time to time in a pong over a WebSocket. If the handshake reply has the field too, the other comet resends
//     the messages that are lost when a connection breaks. (The ack extension does this too, but delays all
//     messages until the reply to a connect.)
//   - "halley.maxMessageSize" is the largest message that the link accepts. A Halley comet drops larger ones, counts
//     them and logs it. It also ends a Halley link's session, unless the message is a component's, so that the gap is noticed.
//     A CometD comet announces no such limit. When it gets a message that is too large for it, it
//     closes its link, and that message is dropped.
//
// A comet with durable channels also says what it reads from which store ([bayeux.ExtStore]), so that it gets none of
// that over its links.
//
// All links ask for the ack extension ("ext":{"ack":true}). A Halley comet grants it only to those that do not count.
// With it, messages cross in batches, one for each round trip.
//
// # Joining
//
// A comet joins over the link that it has opened, once it has the reply to its own handshake and has seen the
// handshake of the other side. The join is one batch:
//
//	/meta/subscribe  "/oort/cloud"
//	/meta/subscribe  one message for each observed channel (see below)
//	/oort/cloud      data: the URLs of the comets that it is linked to
//	/service/oort    data: its own {"oortId","oortURL"}
//
// The join is repeated after [Config.JoinRetry] if its last reply is unsuccessful. It is also repeated when a broken
// connection resumes, since parts of it may have been lost. A batch of more than 32 KiB is split into several, in
// order. A Halley comet gets long runs of channels as arrays, one in each batch. If it refuses an array, those channels
// are sent again one by one.
//
// # Broken links
//
// The peer keeps a link's session and its messages for its max-interval, 10 s by default. So a link that breaks
// reconnects at once, and then at least once a second for 10 s. TCP keepalives reveal within about 2 s that only the
// peer's end of a connection was reset.
//
// A peer that was paused still has the session when it wakes, and queues there what it publishes next. So a broken link
// always tries its old session first, unless another incarnation has appeared at its URL. It does so at once when the peer
// handshakes or returns to the gossip. If the gossip gives the peer up, the link is kept for [Config.ForgetAfter], but
// nothing waits for it.
//
// Cloud.Confirmed also waits for a broken link. So that the clients of a dead comet return without delay, it stops
// waiting when an attempt to reconnect has failed, the gossip has given the peer up, or one wait has timed out.
//
// # Older versions
//
//   - Before 4.0.5, oortSecret has SHA-1. Both digests are accepted. SHA-1 is offered only after SHA-512 of each secret
//     was refused, and not to a comet that is known by gossip.
//   - Before 3.0.9, the join has no oortId. That of the handshake counts. Such a server sends its components' state
//     only for a join, so ours is repeated for a new component, and by [Cloud.RepeatJoin]. Version 3.0.9 has the same habit,
//     but cannot be told from later ones, so it gets no repeated join.
//   - Before 3.1.8, and in 4.0.0 to 4.0.2, Seti only adds the users of a server's list, and never removes any.
//   - When the session of a killed comet expires, CometD 2 disconnects the link that serves its successor, and links
//     again only after a handshake. So the link to a server that is not Halley's shakes hands anew if that server goes on
//     answering without a link back: [Config.JoinRetry] after its goodbye, and [Config.MaxNetworkDelay] after a handshake.
//
// # Observed channels
//
// A comet subscribes to ("observes") a channel at all other comets, its peers, while the channel has a local
// subscriber, or always if it is in [Config.Channels]. Each link keeps these subscriptions up to date, one batch at a
// time. When a session at a peer ends, the link forgets the state of that session and starts over with the next join.
// [Cloud.Confirmed] lets the reply to a subscribe wait until the established links have caught up.
//
// A CometD server is never asked for a client's channel. The subscribe would create the channel there before the
// application has added its authorizers, or be refused because only the application may create it. Instead, the link subscribes to
// what that server shares, and to [Config.Channels]. A server shares what it observes at this comet (its oort.channels).
// So the comet receives what another CometD server with the same settings would, and the server's other channels stay local.
// A peer counts as a CometD server if its handshakes lack "halley.received".
//
// The server's join completes the list of what it shares, and the link follows later changes. The list outlives the
// server's session here until its next join, but does not pass to a new incarnation. [Cloud.Confirmed] waits for the first join,
// and then only for the shared patterns that match the channel.
//
// # Starting
//
// What is published at a comet that has just started is lost to the peers that have not subscribed there yet. So the comet
// is ready only when each comet that it knows is linked in both directions, cannot be reached, or has made no progress for
// [Config.ConfirmTimeout], and at the latest after a minute. A peer that responds in the gossip gets five times as long for its next
// step. Progress is a peer's first handshake, and each part of a join.
// A join has the channels that were observed when it began, and every kind of peer ends it with the same message, so
// channels that are added later prolong nothing. A comet that is ready stays so.
//
// Until then it gossips [cluster.Starting], and does not step back. [Cloud.Starting] lets requests wait for a quick start,
// and has them declined once a join is still advancing after [Config.ConfirmTimeout]. Links never wait for readiness, so
// comets that start together do not wait for each other's.
//
// # Components
//
// A [Component] is a part of the program that talks to its counterparts on other comets, Go or Java, over channels of
// its own. These are in the join like all observed channels, and no ordinary client gets or sends anything on them.
// [Cloud.Broadcast] reaches all comets that have the component, and [Cloud.Send] one. A comet has joined from its join
// until its session here ends; a link that breaks and resumes is neither a leave nor a join. Nothing is queued on the
// receiving side: a message is passed to its component by the goroutine that has read it.
//
// [Cloud.AwaitCheckpoint] lets a subscribe wait until Halley's other comets have read what a component has sent them. It shares
// the rules of [Cloud.Confirmed] for links that are broken or late.
//
// # Stepping back
//
// A message crosses one link, so all comets that serve clients must be linked with each other. Each comet gossips its
// [cluster.Standing] and its number of two-way links. Comets rank by that number; among equals, the one that more of
// its unlinked comets can dial comes first, then one that has not stepped back, then the one that started first, then
// the lower name. A comet steps back after [Config.StepBackAfter] without a two-way link to one that is up, serves and
// ranks higher. It goes on dialling, and returns when no such comet has been left for a fifth of that time.
// [Cloud.CutOff] says whom it cannot reach.
//
// A link whose session has had no connection for a second counts as missing at both of its ends. So does the link to a
// comet that has another name and this comet's URL, which cannot be dialled.
//
// A comet also steps back when it has not reached the store of durable channels for that long, while a linked comet that
// serves has. So it does not during an election among the store's nodes, or when nobody reaches the store.
//
// Nobody steps back for a comet that is about to step back itself, or that gossips no standing, as one that has just
// joined. Without gossip, no comet steps back. [Cloud.Isolated] tells of one that is linked with
// none of [Config.Static].
//
// # Guarantees
//
//   - Each message is delivered once, and for each publisher and channel in the order in which the peer sends. A broken
//     connection between Halley comets loses nothing as long as the link's session lives at the peer (its max-interval)
//     and the messages in transit fit into that session's queue. The same holds if the peer is a CometD comet: it resends
//     whole batches, and the link skips as many messages as it has of them. (So the application there must not take
//     messages out of the link's queue.) A message that the link cannot read is given up with the rest of its batch, which
//     is logged; only then can some come twice. If the peer has the ack extension off, the messages in transit are lost.
//   - Where a link to a Halley comet has missed messages nevertheless, [Comet].Missed learns of their channels before the link counts as
//     joined or the channels as confirmed. Those channels stay observed for a minute. See "halley.missed" in internal/gaps.
//   - Messages on meta and service channels and on the cloud's own channels (/oort/**, /seti/**) never pass from a
//     link to local clients. Each message that is not delivered is counted.
//   - Interest, PeerHandshake and PeerGone neither block nor call the [Comet]. PeerMessage and PeerSubscribed call
//     components. Confirmed blocks for at most [Config.ConfirmTimeout]. Once a peer has timed out, Confirmed does not
//     wait for it until it answers again. WaitReady blocks only at startup, for at most a minute.
//
// # Goroutines
//
// New starts none. Run follows the views, starts and stops links, and drops replaced sessions. One goroutine tells the
// components who joins and leaves, one announces the peers if there is no gossip, one decides the standing, and another
// is in the comet's StepBack while it is cut off. Each link has one goroutine, which creates clients and sends batches.
// Each client has goroutines of its own. One of them passes received messages to the link, which calls [Comet].Deliver.
// All have ended when Run returns.
//
// # Locks
//
// Cloud.mu guards the tables and the links' states. While it is held, only the logger, Client.RetryNow and context cancellations are
// called. The components' lock is held while their callbacks run, and so comes before Cloud.mu and all of the comet's.
package oort
