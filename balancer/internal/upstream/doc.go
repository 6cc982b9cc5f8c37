// Package upstream connects to comets and sends requests. For an unanswered request it reports how far
// the request got, which decides whether it may be resent.
//
// A [Pool] holds the connections to one comet. [Pool.RoundTrip] takes one, writes a [Request] and waits
// for the first bytes of the answer; the caller reads the rest, then returns or closes the [Conn]. If no
// answer comes, the result is a [Failure] with its [Stage]. A request counts as unread if TCP
// acknowledged none of its bytes (see [ackCounts]). Only [ReadAnswer] decides where an answer ends and
// which of its headers are passed on.
//
// Event loops have their own lock-free pools ([LoopPool]), whose connections are counted in the Pool. They get
// those with TLS from the Pool, and give them back after 250 ms without a request (conn_tls.go).
// Both use the same Conn type: in an event loop, [Conn.SendAsync] sends a request and reports the result to a
// [Receiver]. For both, conn.go decides how a request failed and whether the connection can be reused.
//
// An upload that is chunked or over 8 KiB gets a new connection, because it could not be resent if the comet closed an idle one. That costs a
// dial, or a TLS handshake. Beyond 256 a minute to one comet, or a hundredth of the local ports, uploads of up to 47 KiB on the fast path
// reuse connections. Other closed connections may leave another hundredth of the ports in TIME_WAIT, about 280 for each comet. Beyond that,
// idle connections are reset, and an upload's connection is reused after a 2xx response, unless a multipart form lacked its closing
// boundary (pool_ports.go).
//
// A comet's host name is looked up for each connection, except in event loops, which dial the address that the name last
// led to. If a lookup fails or is slow, the last known addresses are dialled. An address that refuses a connection is
// forgotten. This memory (address.go) lasts as long as a Pool for the name is open.
//
// # Goroutines and locks
//
// A Conn belongs to the goroutine that took it, or to its event loop. A second goroutine runs while a
// request body is streamed (upload). Pool.mu guards the sets of idle and waiting connections, which other
// goroutines may inspect or interrupt. No other lock is taken under it.
//
// The lookup of a host name may outlast the dial that started it, but ends when the name's last Pool is closed.
// The lock of the name's strictdns.Resolver is taken under address.mu.
package upstream
