// Package concurrency limits the logins in progress at one server, so that the server does not end up working only for clients
// that have given up. The limit follows how much the server gets done. It does not fall because logins are slow or fail.
// Hanging users, a slow identity provider and distance all raise latency, and a lower limit helps against none of them.
//
// # Places
//
// A request waits for a [Place], and holds it until it ends, or for at most 10 s. An accepted request also frees all older places,
// because the requests that it has overtaken are not waiting in the server's queue. Users whose logins hang thus take up no room.
//
// The newest waiter goes first, because its client has the most patience left. Addresses that already hold places go after the
// others and take turns, and none holds more than seven eighths of the places. A waiter whose time is up still gets a place
// if the server has less than a second of work ([Place.Insist]).
//
// # The window
//
// A server has 16 places, and as many more as it has recently answered requests in the time of one login plus 2 s. By Little's
// law, a server that queues logins then has a queue of a few seconds, and the window of one that works in parallel keeps growing.
//
// A server that accepts nobody gives no such measure. Usually its logins are slow or some of them hang, so the window opens by up
// to 128 places. But if its last replies came late and in order, it is working off a backlog, and gets only a few requests.
//
// # Goroutines and locks
//
// A timer runs while somebody is waiting. The one lock, Limiter.mu, is a leaf.
package concurrency
