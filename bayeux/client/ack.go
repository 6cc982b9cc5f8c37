package client

import (
	"errors"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// ackExt is the key of CometD's acknowledged messages extension.
const ackExt = "ack"

// acks is a session's side of that extension, see [Config.Resume]. A nil one does nothing.
//
// The server sends messages only before connect replies, and numbers those. A connect names the last number that has
// come, and is answered with all messages since then, in their order. So if a WebSocket breaks within such a batch, the
// next batch begins with those that have come already. They are counted, and skipped then.
type acks struct {
	first connection // the one that has brought the handshake reply

	mu sync.Mutex
	// Guarded by mu.
	batch        uint64    // the number that the next connect names
	taken        int       // how many messages after that batch have gone into the inbox
	offered      int       // how many the server has sent for the present connect
	early        int       // how many of those that follow the handshake reply have yet to come
	gaveUp       bool      // messages were lost
	lastProgress time.Time // when a part of a batch came last
}

// newAcks begins with a handshake reply. The messages that follow it could not be told from the first ones of the first
// connect, which brings them again. So they are skipped.
func newAcks(l connection, reply *Reply) *acks {
	early, _ := strconv.Atoi(string(reply.Raw.Field("x-messages")))
	return &acks{first: l, early: early}
}

// grantsAcks reports whether a handshake reply enables the extension, in either of CometD's forms.
func grantsAcks(reply *Reply) bool {
	ext := reply.ExtField(ackExt)
	return ext == "true" || ext.Field("enabled") == "true"
}

// beginConnect adds the number of the last batch to the ext of a connect.
func (a *acks) beginConnect(ext bayeux.RawJSON) bayeux.RawJSON {
	if a == nil {
		return ext
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.offered = 0
	return ext.With(ackExt, jsonNumber(a.batch))
}

// noBatchError marks an HTTP answer that is not what the server has sent, such as a proxy's page.
type noBatchError struct{ error }

func (e noBatchError) Unwrap() error { return e.error }

// endConnect takes the outcome of a connect. A batch that cannot be read would come again for ever, so the next connect
// acknowledges it unseen; the result says so.
func (a *acks) endConnect(reply *Reply, err error) (givenUp bool) {
	if a == nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if errors.Is(err, ErrTooLarge) || (errors.Is(err, ErrProtocol) && !errors.As(err, new(noBatchError))) {
		a.batch, a.taken, a.gaveUp = a.batch+1, 0, true
		return true
	}
	if reply != nil && reply.Successful {
		if batch, err := strconv.ParseUint(string(reply.ExtField(ackExt)), 10, 64); err == nil {
			a.batch = batch
		}
		a.taken -= a.offered
	}
	return false
}

// skipDuplicate reports whether the next message on l has come before or will come again, and counts it then.
func (a *acks) skipDuplicate(l connection) bool {
	if a == nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lastProgress = time.Now()
	if a.early > 0 && l == a.first {
		a.early--
		return true
	}
	if a.offered >= a.taken {
		return false
	}
	a.offered++
	return true
}

// countQueued counts a message that has gone into the inbox.
func (a *acks) countQueued() {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.offered++
	a.taken++
}

// lostNothing reports whether the extension is on and has saved all messages so far.
func (a *acks) lostNothing() bool {
	if a == nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.gaveUp
}

// waitForSilence waits until no part of a batch has come for a while, and returns false if done is closed first. A reply
// that waits behind a long batch is not overdue: a new connection would begin with the same batch, and never get further.
func (a *acks) waitForSilence(while time.Duration, done <-chan struct{}) bool {
	for a != nil {
		a.mu.Lock()
		left := time.Until(a.lastProgress.Add(while))
		a.mu.Unlock()
		if left <= 0 {
			break
		}
		select {
		case <-done:
			return false
		case <-time.After(left):
		}
	}
	return true
}

// batchReader reads a batch from an HTTP answer, and notes its progress.
type batchReader struct {
	io.Reader
	acks *acks
}

func (r batchReader) Read(p []byte) (int, error) {
	r.acks.mu.Lock()
	r.acks.lastProgress = time.Now()
	r.acks.mu.Unlock()
	return r.Reader.Read(p)
}
