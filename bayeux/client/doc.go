// Package client implements a Bayeux client over WebSocket and long-polling. It is used by the links between
// comets, by the command-line tools (comet sub, pub, health) and by the tests.
//
//	c, err := client.New(cfg)        // cfg := client.DefaultConfig("http://host/cometd"), with callbacks
//	err = c.Run(ctx)                 // blocks; keeps a session connected until ctx ends
//	err = c.Subscribe(ctx, "/chat")  // from OnHandshake, or from anywhere while there is a session
//
// # Sessions
//
// [Client.Run] sends the handshake over the first of [Config.Transports] that works, and then uses the first of those
// transports that the server also supports. It sends one /meta/connect after another. The first connect of a session,
// and the first after a break, ask for an immediate reply (advice timeout 0, like CometD's clients).
//
//	event                                           reaction
//	connection breaks, no reply in time, HTTP≠200   OnBreak; connects again with the same session, after a backoff
//	402, or advice "handshake"                      OnDisconnect; handshakes after the advised interval
//	advice "retry" in an unsuccessful reply         OnBreak; connects again after interval and backoff
//	advice "none", /meta/disconnect by the server   OnDisconnect; Run returns an error
//	handshake refused, with other or no advice      handshakes again after interval and backoff
//	close code 1013, 1011, 1008                     as for a break, but not before LaterDelay
//	WebSocket refused by an HTTP status             long-polling from then on (see below)
//	WebSocket fails otherwise, though TCP works     long-polling for this session
//
// Every request has a deadline: MaxNetworkDelay, plus the advised timeout if it is a /meta/connect. If a request over a
// WebSocket misses its deadline, the client closes the WebSocket, as CometD's JavaScript client does. After a WebSocket
// has opened once, the client does not fall back to long-polling. Unlike CometD's client, it does not conclude from an
// unreachable server, or from a gateway's 502, 503, 504 or 429, that the server does not support WebSockets.
//
// The backoff doubles from BackoffMin to BackoffMax, with jitter. The first handshake after a 402 waits only for the
// interval that the server advises, even after a long outage. The server itself spreads these handshakes over time.
//
// # Guarantees
//
// Messages of one connection are delivered in the order of arrival. Long-polling uses two connections. If the
// server puts messages into the responses of both, their order is undefined, even for one publisher. CometD's
// metaConnectDeliverOnly avoids this.
//
// Nothing is sent twice. Requests in flight when a connection breaks fail with the connection's error; the server may
// or may not have processed them. Subscriptions are not renewed automatically: subscribe in OnHandshake, as with
// CometD's clients. When a connection breaks, messages in flight from the server are lost, unless the server grants
// [Config.Resume] or the channel is durable. With the ack extension, the server resends a whole batch; unlike CometD's
// clients, this one skips the part that it has already. A Halley comet ends a session if it notices such a loss.
//
// Everything is bounded: batches in flight ([ErrBusy]), received messages not yet consumed (the client first stops
// reading, then fails with [ErrOverflow]), the size of frames and responses ([ErrTooLarge]), and every dial, write
// and wait. If a callback waits for a reply while the queue of received messages is full, the client gives up the
// connection after MaxNetworkDelay.
//
// # Durable channels
//
// With [Config.Durable], a subscription to a durable channel misses nothing and repeats nothing, also across sessions and
// servers, or [Config.OnGap] is called. A message that matches several subscriptions comes once.
//
//   - To continue in another process, save [Client.Places] and pass them to [Client.ResumeFrom].
//   - [Client.ResumeAfter] and [Client.ResumeSince] begin in the past. So does a [resume.Mark] in [Request.Ext]; if the
//     next subscribe repeats that mark, the subscription goes on from where it has come.
//   - A subscribe that is lost returns its error. Unless the application has repeated it by the next connect reply, the
//     client begins a new session ([ErrSubscribeLost]). A refusal is the application's to handle.
//   - A successful unsubscribe forgets the position, with two exceptions: a subscribe has followed before its reply, as
//     in one batch; or it was made while disconnected, from OnBreak or OnDisconnect until OnConnect or OnHandshake.
//
// # Wire format
//
// A batch is one JSON array, in one text message or in the body of one POST to [Config.URL]. The WebSocket is that of
// github.com/fasthttp/websocket; it sends uncompressed frames of up to 32 KiB. Message ids are decimal numbers as
// strings, unique for the lifetime of the client. As in CometD's clients, a message on a broadcast or service channel
// is a reply if it has an id and no data. A /meta/disconnect without an id means that the server has ended the session.
//
// Redirects are not followed, since a handshake may carry a secret. Each client has its own cookies, which both
// transports share.
//
// # Goroutines and locks
//
//	Run         the caller's: handshake and connect, one request at a time
//	deliver     one per Run: calls the callbacks
//	reader      one per WebSocket: reads, completes waiting calls, fills the inbox
//	(those of net/http while long-polling)
//
// The locks are Client.mu (the session), socket.mu (waiting calls), positions.mu and inbox.mu (the queue). Only
// positions.mu is held while taking another one, inbox.mu. None is held while running a callback or
// waiting for the network.
package client
