// Package sessions has the bounded tables in which the balancer remembers something about a session by its clientId.
//
//	Learnt   its server, if the clientId does not identify one, as with servers other than Halley
//	Moved    its comet, after it has moved
//	Backoff  whether its client keeps losing its sessions
//	Ended    whether the balancer has ended it
//
// The package has no goroutines. A table has at most one lock, which is a leaf, and no callback runs under it.
package sessions
