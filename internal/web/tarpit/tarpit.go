// Package tarpit slows down clients that keep polling a session after being told that it is lost. Some
// clients do not understand error 402 and retry as fast as they are answered. Their polls are delayed
// before processing, each twice as long as the last.
//
// It starts no goroutine and holds no lock.
package tarpit

import (
	"hash/maphash"
	"sync/atomic"
	"time"
)

const (
	// First is the delay of a poll for a session that was refused once.
	First = 100 * time.Millisecond
	// Longest is the longest delay: clients of CometD give a request up after 10 s.
	Longest = 8 * time.Second
)

// Client records a client's most recently refused session and how often it was refused. The zero value
// remembers none. It is safe for any goroutine.
type Client struct {
	state atomic.Uint64 // hash of the clientId, with the refusal count in the low byte
}

const countMask = 0xff

var seed = maphash.MakeSeed()

func hashSession(clientID string) uint64 { return maphash.String(seed, clientID) &^ countMask }

// RecordRefusal notes that the client was told that a session is lost.
func (c *Client) RecordRefusal(clientID string) {
	session, before, n := hashSession(clientID), c.state.Load(), uint64(1)
	if before&^countMask == session {
		n = min(before&countMask+1, countMask)
	}
	c.state.Store(session | n)
}

// Delay is how long the next poll of that session is to wait; as a rule 0.
func (c *Client) Delay(clientID string) time.Duration {
	state := c.state.Load()
	if state == 0 || state&^countMask != hashSession(clientID) {
		return 0
	}
	return min(Longest, First<<min(state&countMask-1, 10))
}

// Table is for servers that have no per-connection state. It has a fixed number of slots. A slot shared by
// several clients remembers the latest.
type Table [1024]Client

// Of returns the slot for the connection with that address and port.
func (t *Table) Of(remote string) *Client {
	return &t[maphash.String(seed, remote)%uint64(len(t))]
}
