// Package upstream connects to comets and sends requests. For an unanswered request it reports how far
// the request got, which decides whether it may be resent.
//
// A [Pool] holds the connections to one comet. [Pool.RoundTrip] takes one, writes a [Request] and waits
// for the first bytes of the answer; the caller reads the rest, then returns or closes the [Conn]. If no
// answer comes, the result is a [Failure] with its [Stage]. A request counts as unread if TCP
// acknowledged none of its bytes (see [ackCounts]). Only [ReadAnswer] decides where an answer ends and
// which of its headers are passed on.
//
// Event loops have their own lock-free pools ([LoopPool]), whose connections are counted in the Pool.
// Both use the same Conn type: in an event loop, [Conn.SendAsync] sends a request and reports the result to an
// [AnswerHandler]. For both, conn.go decides how a request failed and whether the connection can be reused.
//
// # Goroutines and locks
//
// A Conn belongs to the goroutine that took it, or to its event loop. A second goroutine runs while a
// request body is streamed (upload). Pool.mu guards the sets of idle and waiting connections, which other
// goroutines may inspect or interrupt. No other lock is taken under it.
package upstream
