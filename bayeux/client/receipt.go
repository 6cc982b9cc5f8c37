package client

import (
	"strconv"
	"sync/atomic"

	"github.com/halleycomet/halley/bayeux"
)

// Between connects, a receipt is sent after this many messages or bytes. That is rare enough to be
// cheap, and often enough that the server need not keep many messages.
const (
	receiptMessages = 256
	receiptBytes    = 1 << 20
)

// receipt counts what a session has received, see [Config.Resume]. A nil one counts
// nothing.
type receipt struct {
	received atomic.Uint64

	// Owned by the receiving goroutine. There is only one, since over long-polling the server sends
	// messages only in answers to connects.
	messages, bytes int // since the server was told
}

// countMessage counts a message and reports whether a receipt is due.
func (r *receipt) countMessage(bytes int) bool {
	if r == nil {
		return false
	}
	r.received.Add(1)
	r.messages++
	r.bytes += bytes
	if r.messages < receiptMessages && r.bytes < receiptBytes {
		return false
	}
	r.messages, r.bytes = 0, 0
	return true
}

// connectExt returns the ext for a connect, which carries the count.
func (r *receipt) connectExt() bayeux.RawJSON {
	if r == nil {
		return ""
	}
	return bayeux.RawJSON("").With(bayeux.ExtReceived, jsonNumber(r.received.Load()))
}

// askToResume adds to the ext of a handshake what Config.Resume asks for.
func (c *Client) askToResume(ext bayeux.RawJSON) bayeux.RawJSON {
	if !c.cfg.Durable { // whose positions tell better what has come
		ext = ext.With(ackExt, "true")
	}
	return ext.With(bayeux.ExtReceived, "0").With(bayeux.ExtMaxMessageSize, jsonNumber(uint64(c.cfg.MaxMessageSize)))
}

// sessionCounters returns what counts the messages of the current session. At least one of the two is nil.
func (c *Client) sessionCounters() (*receipt, *acks) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session == nil {
		return nil, nil
	}
	return c.session.receipt, c.session.acks
}

func jsonNumber(n uint64) bayeux.RawJSON { return bayeux.RawJSON(strconv.FormatUint(n, 10)) }

// Resumes reports whether the server has granted [Config.Resume] to the present session, and no message of it was given up.
func (c *Client) Resumes() bool {
	receipt, acks := c.sessionCounters()
	return receipt != nil || acks.lostNothing()
}

// Counts reports whether the server has granted [bayeux.ExtReceived] to the present session, as only Halley's comets do.
func (c *Client) Counts() bool {
	receipt, _ := c.sessionCounters()
	return receipt != nil
}
