// Package delivery has the traffic of the end-to-end tests, and the verdict on it. A [Publisher] sends numbered messages,
// a [Reader] records what one client gets, and [Reader.Judge] compares the two.
//
// # The rule
//
// On a channel that is not durable, a client gets no message twice, and gets each publisher's messages in order. Once a
// session has got a message, it misses no later one that was confirmed. So a client may miss messages only before it has
// subscribed, and between two sessions. Package judge has the stricter rule of durable channels.
//
// # The pace
//
// A client that is far behind cannot come back in time for a move, and a busy machine would put any client behind. So a
// publisher slows down while one of its readers lags.
//
// # Goroutines and locks
//
// Each publisher has one goroutine while it runs. The lock of a publisher is a leaf. A reader calls its source with its
// lock of fetches held, and the source then takes the reader's other lock.
package delivery
