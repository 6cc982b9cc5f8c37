// Package concurrency limits the handshakes in progress at one server, and adapts that limit to what the server can take.
//
// # Places
//
// A new session waits in a queue for a [Place], and holds it until the server replies, or for at most [Deadline]. The next steps
// of admitted clients take a place without waiting, and so go before further handshakes. No place is held while the server
// waits for a client. The addresses in the queue take turns, and none holds more than three quarters of the places.
//
// # The limit
//
// As in Envoy's adaptive concurrency filter, recent latency is compared with a baseline, which is the latency while almost
// nothing else is in progress. Each prompt reply adds a place if somebody is waiting, so the limit doubles in each round trip.
// Each slow reply or error removes half a place. A server that is slow but works in parallel thus gets many handshakes at
// once, and one that queues them gets few. Denials are compared with a baseline of their own.
//
// Unlike in Envoy, the baseline has no phase of its own. The first replies give an estimate, and quiet times keep it current. If
// the server has become slower, the limit falls until the baseline is measured again. Both latencies are percentiles of the
// last few addresses, in which each has one vote, so one client cannot lower the limit.
//
// # Goroutines and locks
//
// A timer runs while somebody is waiting. The one lock, Limiter.mu, is a leaf.
package concurrency
