package chaos

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// publisher publishes to its rooms with the session that its client has.
type publisher struct {
	// fixed
	run   *run
	rooms []*room
	first time.Duration // when its first message is due
	step  time.Duration // how far apart its messages are

	// owned by publishOnSchedule
	backlog      time.Duration // see noteRoundTrip
	reducedBatch int           // the batch limit since the server found a batch too large; 0 before that

	mu         sync.Mutex
	id         string        // guarded by mu, like all below; "" while there is no session
	out        crowd.Link    // the link to publish on
	hasSession chan struct{} // closed when there is a session
}

// setSession sets the session and link to publish with. Long-polling uses a second link, which lasts as long as
// the publisher.
func (p *publisher) setSession(id string, l crowd.Link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.id == "" {
		close(p.hasSession)
	}
	p.id = id
	if l.Duplex() || p.out == nil {
		p.out = l.ForSending(p.run.ctx)
	}
}

// clearSession records that a session has ended or can no longer reach the server.
func (p *publisher) clearSession(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.id != "" && p.id == id {
		p.id, p.hasSession = "", make(chan struct{})
	}
}

// closeLink closes the second link of long-polling.
func (p *publisher) closeLink() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.out != nil && !p.out.Duplex() {
		p.out.Close()
	}
}

// awaitSession waits until the publisher has a session.
func (p *publisher) awaitSession(ctx context.Context) (id string, out crowd.Link, ok bool) {
	for {
		p.mu.Lock()
		id, out, back := p.id, p.out, p.hasSession
		p.mu.Unlock()
		if id != "" {
			return id, out, true
		}
		select {
		case <-back:
		case <-ctx.Done():
			return "", nil, false
		}
	}
}

// publishOnSchedule sends, on schedule, the messages that are due before end. Those that cannot be sent on time are
// sent as soon as there is a session, until ctx ends.
func (p *publisher) publishOnSchedule(ctx context.Context, end time.Duration) {
	defer p.closeLink()
	for n := int64(0); p.dueAt(n) < end; {
		if wait := p.dueAt(n) - p.run.now(); wait > 0 {
			if crowd.Sleep(ctx, wait) != nil {
				return
			}
			p.run.recordLag(p.run.now() - p.dueAt(n))
		}
		id, out, ok := p.awaitSession(ctx)
		if !ok || ctx.Err() != nil {
			return
		}
		sent := p.sendBatch(id, out, p.dueMessages(n, end, p.batchLimit(out)))
		n += int64(sent)
		if sent == 0 && crowd.Sleep(ctx, resendPause) != nil {
			return
		}
	}
}

// resendPause is the pause before retrying a failed send. By then the session may have ended, or the server may
// be back.
const resendPause = 100 * time.Millisecond

// dueAt returns when the publisher's nth message is due.
func (p *publisher) dueAt(n int64) time.Duration { return p.first + time.Duration(n)*p.step }

// nthMessage returns the room of the publisher's nth message, and its number there.
func (p *publisher) nthMessage(n int64) (to *room, seq int64) {
	return p.rooms[n%int64(len(p.rooms))], n / int64(len(p.rooms))
}

const (
	maxBatchBytes = 16 << 10 // well below what servers accept in one request by default
	envelopeBytes = 128      // about what a publish takes beside its data
)

// batchLimit is how many messages one request may have. Over long-polling, a publisher waits for each response so that its
// messages stay in order. It then sends what has become due in one batch, or a distant server would seem ever slower.
func (p *publisher) batchLimit(l crowd.Link) int {
	if l.Duplex() {
		return 1
	}
	if p.reducedBatch > 0 {
		return p.reducedBatch
	}
	return max(1, maxBatchBytes/(p.run.cfg.Size+envelopeBytes))
}

// dueMessages returns up to limit messages from the nth on that are due by now, and before end.
func (p *publisher) dueMessages(n int64, end time.Duration, limit int) (batch []crowd.Message) {
	for now := p.run.now(); len(batch) < limit && p.dueAt(n) <= now && p.dueAt(n) < end; n++ {
		to, seq := p.nthMessage(n)
		batch = append(batch, crowd.Message{To: &to.Room, Seq: seq, Sent: to.dueAt(seq)})
	}
	return batch
}

// sendBatch publishes messages, and over long-polling waits for the replies. It returns how many were sent. The rest
// must be sent again, because the write failed, the batch was too large or the session is gone. Resending is safe,
// since no server accepts an incomplete request.
func (p *publisher) sendBatch(id string, l crowd.Link, batch []crowd.Message) (sent int) {
	out := crowd.Publisher{Link: l, Session: id, Marks: p.run.marks, Timeout: networkDelay}
	began := p.run.now()
	for i, m := range batch {
		to := p.run.rooms[m.To.Index]
		to.markSent(m.Seq, began)
		if i >= len(p.rooms) { // the rooms take turns
			to.addPublishOutcome(m.Seq, fateBatched)
		}
		if to.lastSession != id {
			to.lastSession = id
			to.addPublishOutcome(m.Seq, fateNewSession)
		}
	}
	if out.PublishBatch(batch) == nil {
		sent = p.awaitReplies(out, batch)
	}
	for _, m := range slices.Backward(batch[sent:]) {
		m.To.Published.Store(m.Seq)
	}
	if sent > 0 && !l.Duplex() {
		p.noteRoundTrip(p.run.now()-began, p.batchLimit(l))
	}
	p.run.tally.pointAt(began).published.Add(int64(sent))
	return sent
}

// noteRoundTrip adds up the backlog that arises although the server responds in time, because more messages become due
// during a round trip than fit into a batch. That is the tool's limit, and the report says so.
func (p *publisher) noteRoundTrip(took time.Duration, batchLimit int) {
	if took > p.run.tally.late {
		return
	}
	p.backlog = max(0, p.backlog+took-time.Duration(batchLimit)*p.step)
	if p.backlog > p.run.tally.late {
		p.run.fellBehind.Store(true)
	}
}

// awaitReplies waits for the replies to a batch, and returns how many messages came before the end of the session, if it
// has ended. Connection failures leave the messages' fate unknown; the session's own connection will report them.
func (p *publisher) awaitReplies(out crowd.Publisher, batch []crowd.Message) (sent int) {
	replies, err := out.Replies()
	if len(batch) > 1 && errors.Is(err, crowd.StatusError(http.StatusRequestEntityTooLarge)) {
		p.reducedBatch = len(batch) / 2 // this tool chose the size, so the server has not failed
		return 0
	}
	if status, ok := errors.AsType[crowd.StatusError](err); ok && (status/100 == 4 || status == 503) {
		for _, m := range batch {
			p.run.countRefusal(p.run.rooms[m.To.Index], m.Seq, status.Error())
		}
	}
	for i := range replies {
		m := &replies[i]
		if strings.HasPrefix(m.Error, noSession) {
			p.clearSession(out.Session)
			return min(i, len(batch))
		}
		p.run.countReply(m)
	}
	return len(batch)
}

// noSession is the prefix of the error for an unknown session. The rest differs between servers.
const noSession = "402:"
