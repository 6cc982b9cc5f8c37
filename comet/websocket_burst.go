package comet

import (
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// burstGap is the longest pause after which a frame is assumed to have been waiting behind the previous one.
const burstGap = 100 * time.Millisecond

// subscribeBurst is a series of frames with one subscribe each, which is how Faye's client sends them. A socket's frames are
// handled in order, while the client's timeouts run for all of them. So a burst is treated like one request: a [BatchPolicy]
// looks up several of its subscribes together, and their time counts from the first. It belongs to the socket's reader.
type subscribeBurst struct {
	began    time.Time
	handled  time.Time     // This is when the latest of its subscribes were done.
	delay    time.Duration // This is how long they have taken since the last connect.
	gathered []bayeux.Message
}

// receiveMessages handles the messages of a frame, or keeps a subscribe until flushBurst.
func (k *socket) receiveMessages(messages []bayeux.Message) {
	if b := k.burst; b != nil && len(b.gathered) == 0 && time.Since(b.handled) > burstGap {
		k.burst = nil
	}
	if !k.isBurstFrame(messages) {
		k.flushBurst()
		k.srv.handleFrame(messages, k, false)
		return
	}
	if k.burst == nil {
		k.burst = &subscribeBurst{began: time.Now()}
	}
	k.burst.gathered = append(k.burst.gathered, messages[0])
	if len(k.burst.gathered) == arrayStep {
		k.flushBurst()
	}
}

func (k *socket) isBurstFrame(messages []bayeux.Message) bool {
	if len(messages) != 1 || messages[0].Channel != bayeux.MetaSubscribe {
		return false
	}
	_, looksUpTogether := k.srv.policy.(BatchPolicy)
	session := k.currentSession()
	return looksUpTogether && session != nil && session.isClient() && session.id == messages[0].ClientID
}

// flushBurst handles the gathered subscribes. It must precede any other message, a close frame, and any wait for input.
func (k *socket) flushBurst() {
	b := k.burst
	if b == nil || len(b.gathered) == 0 {
		return
	}
	start := time.Now()
	// A subscribe that comes alone keeps its full time, because its client may be waiting for each reply.
	k.srv.handleFrame(b.gathered, k, len(b.gathered) > 1)
	b.gathered = nil
	b.handled = time.Now()
	b.delay += b.handled.Sub(start)
}

// takeBurstDelay returns how long a connect may have waited behind subscribes. Each wait is returned only once, because the
// client sends its next connect after the reply.
func (k *socket) takeBurstDelay() time.Duration {
	if k.burst == nil {
		return 0
	}
	delay := k.burst.delay
	k.burst.delay = 0
	return delay
}
