package chaos

import (
	"context"
	"errors"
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
	for n := int64(0); ; n++ {
		due := p.first + time.Duration(n)*p.step
		if due >= end {
			return
		}
		if wait := due - p.run.now(); wait > 0 {
			if crowd.Sleep(ctx, wait) != nil {
				return
			}
			p.run.recordLag(p.run.now() - due)
		}
		for sent := false; !sent; {
			id, out, ok := p.awaitSession(ctx)
			if !ok || ctx.Err() != nil {
				return
			}
			sent = p.sendMessage(id, out, p.rooms[n%int64(len(p.rooms))], n/int64(len(p.rooms)))
			if !sent && crowd.Sleep(ctx, resendPause) != nil {
				return
			}
		}
	}
}

// resendPause is the pause before retrying a failed send. By then the session may have ended, or the server may
// be back.
const resendPause = 100 * time.Millisecond

// sendMessage publishes one message, and over long-polling waits for the reply. It returns false if the message
// must be sent again, because the write failed or the session is gone. Resending is safe, since no server
// accepts an incomplete request.
func (p *publisher) sendMessage(id string, l crowd.Link, to *room, seq int64) bool {
	out := crowd.Publisher{Link: l, Session: id, Marks: p.run.marks, Timeout: networkDelay}
	now := p.run.now()
	to.markSent(seq, now)
	if out.Publish(&to.Room, seq, to.dueAt(seq)) != nil || !p.awaitReply(out, to, seq) {
		to.Published.Store(seq)
		return false
	}
	p.run.tally.pointAt(now).published.Add(1)
	return true
}

// awaitReply waits for the reply to a publish, and returns false if the session is gone. Connection failures
// leave the message's fate unknown; the session's own connection will report them.
func (p *publisher) awaitReply(out crowd.Publisher, to *room, seq int64) bool {
	replies, err := out.Replies()
	if status, ok := errors.AsType[crowd.StatusError](err); ok && (status/100 == 4 || status == 503) {
		p.run.countRefusal(to, seq, status.Error())
	}
	for i := range replies {
		m := &replies[i]
		if strings.HasPrefix(m.Error, noSession) {
			p.clearSession(out.Session)
			return false
		}
		p.run.countReply(m)
	}
	return true
}

// noSession is the prefix of the error for an unknown session. The rest differs between servers.
const noSession = "402:"
