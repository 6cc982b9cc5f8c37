package balancer

import (
	"bytes"
	"context"
	"math"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/valyala/fasthttp"
)

// A stopping balancer must not drop a comet's answer to a poll: without the ack extension, a comet
// forgets messages once it has written them.
//
//   - A new poll is not forwarded, so queued messages stay in the session. The client is told to
//     continue on another connection.
//   - A held poll is released: the balancer half-closes the connection and keeps reading. A Halley
//     comet then ends the poll, unless it is about to answer it.
//   - If the comet ignores the half-close, as CometD's does, the poll is resent with a timeout of 0.
//     That ends the held poll and fetches the queued messages. Any messages written to the held poll
//     in the meantime are added to the answer.

// Released clients return at once, and each costs a TLS handshake and a lookup. Polls are therefore
// released gradually, since advice cannot be used to spread the herd (see goOn).

const (
	// releasePause is the pause between two batches of released polls.
	releasePause = 10 * time.Millisecond
	// maxRelease is the longest time over which the releases are spread.
	maxRelease = 500 * time.Millisecond
)

// releaseSteps returns the number of batches in which to release the polls. They take at most a quarter
// of the stop time: a comet that ignores the half-close needs two thirds of it, and the last poll needs
// some too.
func releaseSteps(polls int64, stopTime time.Duration) int {
	return max(1, int(min(polls, int64(min(maxRelease, stopTime/4)/releasePause))))
}

// releasePolls waits for the balancer to stop, then releases all held polls and any later ones, until ctx
// ends.
func (b *Balancer) releasePolls(ctx context.Context) {
	select {
	case <-b.stopping:
	case <-ctx.Done():
		return
	}
	var held int64
	for _, c := range b.fleet.Snapshot().Comets {
		held += c.Load.Held.Load()
	}
	steps := releaseSteps(held, b.conf().StopTime)
	each := (int(held) + steps - 1) / steps
	tick := time.NewTicker(releasePause)
	defer tick.Stop()
	for {
		most := each
		if steps--; steps < 0 {
			most = math.MaxInt
		}
		n := b.fast.releasePolls(most)
		for _, c := range b.fleet.Snapshot().Comets {
			n += backendOf(c).up.ReleasePolls(most - n)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// lastSaidTime is how long to wait for the original poll to end once its replacement is answered. A comet
// does both at the same time.
const lastSaidTime = 100 * time.Millisecond

func (rq *request) letKeptGo() {
	if rq.kept != nil {
		rq.kept.Close()
	}
}

// addLastSaid prepends the messages in the answer to the original poll to the answer to its replacement.
func (rq *request) addLastSaid() {
	if rq.connect().ExtField("ack") != "" {
		return // the comet has resent unacknowledged messages
	}
	said := rq.lastSaid()
	if len(said) == 0 {
		return
	}
	if replies, err := bayeux.Parse(unwrapJSONP(rq.callback, rq.ctx.Response.Body())); err == nil {
		rq.rewrite(append(said, replies...))
	}
}

// lastSaid returns the messages, other than replies, in the answer to the original poll.
func (rq *request) lastSaid() []bayeux.Message {
	_ = rq.kept.Conn.SetReadDeadline(time.Now().Add(lastSaidTime)) // fails only if the connection is closed
	br, answer := getReader(rq.kept), fasthttp.AcquireResponse()
	defer putReader(br)
	defer fasthttp.ReleaseResponse(answer)
	if a, err := readAnswer(br, answer, 0); err != nil || a.Status != fasthttp.StatusOK {
		return nil
	}
	body, err := answer.BodyUncompressed()
	if err != nil {
		return nil
	}
	all, err := bayeux.Parse(unwrapJSONP(rq.callback, bytes.Clone(body)))
	if err != nil {
		return nil
	}
	said := all[:0]
	for _, m := range all {
		if !m.HasSuccessful {
			said = append(said, m)
		}
	}
	return said
}
