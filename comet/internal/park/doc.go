// Package park lets the HTTP connections of fasthttp servers wait without a goroutine and
// without buffers: idle ones, between two requests, and those whose request is held until
// there is something to answer, as in long polling. The package knows nothing of what is
// said on them.
//
// A [Pool] keeps the connections of a program. A handler that has no answer yet parks the
// connection of its request ([Conn.Park]) and returns; whoever knows the answer writes it
// later ([Conn.TryWrite], [Conn.Answered]).
//
// # The life of a connection
//
//	accepted ─▶ served ◀───────────────────────────┐
//	              │  ▲                             │
//	              │  └─ next request ◀─ lingers    │ workers: a few begin at a time
//	              │                      │ 200 ms  │
//	              │ Park (after 5 ms)    ▼         │
//	              └────▶ held ────────▶ idle ──────┘ readable
//	                        Answered
//
// The files follow this life cycle: listener.go (accepted), conn.go (served, idle), read.go (how the HTTP
// server is made to let go), linger.go, hold.go (held and answered), pool.go (which connections are idle,
// or busy; shutdown).
//
// Connections are parked only on Linux, and only once the Poller runs; otherwise handlers wait in their
// goroutines. A TLS connection (conn.go) keeps a goroutine until its handshake is complete, and then
// behaves like any other. Data that TLS has buffered beyond a held request is fetched before parking
// (Conn.bufferPipelined). A partial record wakes a worker, which finds nothing to read and parks the connection
// again.
//
// # What a Pool guarantees
//
//   - A client cannot tell a connection that was parked from one that was not, if its
//     request is answered as the handler would have: requests are answered in their order,
//     also those sent right behind one that is held, whose goroutine waits.
//   - [Request].ClientGone is called while the request is held and its client is gone; not
//     after Answered, except for a call already in progress. It answers nothing by itself.
//   - A connection that has been idle for the IdleTimeout of its server is closed by the
//     next [Pool.CloseExpired], and any idle one by [Pool.Close]; requests that are held
//     are to be answered by those who hold them, or closed by [Pool.Abort].
//   - A hijacked connection is not the pool's any more.
//
// # Goroutines
//
// [New] starts no goroutine. A Pool has a few workers for the connections that come back and are served
// (see internal/net/workerpool; [Pool.Wait] waits for them). [Conn.Finish] waits in the goroutine of its caller
// (until Abort or its timeout at the latest). A timer interrupts connections that linger, while there are
// any. The other goroutines are the HTTP server's: for new connections, until they are parked for the first
// time.
//
// # Locks
//
// Locks are taken in this order, and no I/O happens under any of them:
//
//	pool       (which connections are idle or busy)
//	connection (its current owner)
//	lingerers  (those that wait for their next request in a goroutine)
//	internal/net/netpoll (what is armed), a leaf
//
//	internal/net/workerpool (those that come back), a leaf
//
// [Request].Since is called under the lock of its connection, ClientGone and Park under none.
package park
