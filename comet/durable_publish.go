package comet

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/sleep"
)

// appendTimeout is how long a publisher waits for the store. It outlasts an election among the store's nodes, and ends
// before CometD's client gives up.
const appendTimeout = 8 * time.Second

// pendingAppend is a message for a durable channel that listeners and extensions have accepted.
type pendingAppend struct {
	record   store.Record
	key      string // empty unless the publisher may repeat the message
	deadline time.Time
	done     func(bayeux.Error) // called once with the result, without locks
}

// size is about the memory that a takes while it waits, with its reply.
func (a *pendingAppend) size() int { return len(a.record.Message) + 512 }

// newAppend prepares the append of m. If not is set, that session does not get the message.
func (s *Server) newAppend(name string, m *bayeux.Message, not *session) *pendingAppend {
	r := store.Record{Channel: name, Message: m.AppendBroadcast(nil), Origin: string(s.cfg.Tag)}
	if not != nil {
		r.Origin = not.originTag()
	}
	return &pendingAppend{record: r, deadline: time.Now().Add(appendTimeout)}
}

// originTag marks the records that the session has published and does not want back. Its id is a credential, and stays here.
func (s *session) originTag() string {
	return string(s.srv.cfg.Tag) + strconv.FormatUint(xxhash.Sum64String(s.id), 36)
}

// isUniquePublish reports whether the same bytes in this session can only be a repeat, by Faye's client or by a browser.
// Other clients need a nonce for that: they may use an id twice, as CometD's does after a reload.
func (s *session) isUniquePublish(m *bayeux.Message) bool {
	return s.faye && m.ID != "" || m.Ext != "" && m.ExtField(resume.Ext).Field("nonce") != ""
}

func (s *session) idempotencyKey(publish bayeux.RawJSON) string {
	sum := sha256.Sum256([]byte(s.id + string(publish)))
	return string(s.srv.cfg.Tag) + hex.EncodeToString(sum[:16])
}

// isOwnRecord reports whether the session has published r and does not want it back.
func (s *session) isOwnRecord(r *store.Record) bool {
	return len(r.Origin) > len(s.srv.cfg.Tag) && r.Origin == s.originTag()
}

// appendToStore waits until the store has the message, and then sends it to the comets that do not read the store.
func (s *Server) appendToStore(a *pendingAppend) bayeux.Error {
	d := s.durable
	ctx, cancel := context.WithDeadline(d.appending, a.deadline)
	defer cancel()
	messages, err := bayeux.Parse(a.record.Message) // as its readers will
	if err == nil {
		err = errors.Join(ctx.Err(), s.life.Err())
	}
	if err != nil {
		return s.reportAppendFailure(a, bayeux.ErrorNotKept, err)
	}
	if a.key == "" {
		a.key = string(s.cfg.Tag) + strconv.FormatUint(d.keys.Add(1), 36)
	}
	a.record.Position, err = d.store.Append(ctx, a.key, a.record)
	s.stats.latency.WithLabelValues("durable").Observe((appendTimeout - time.Until(a.deadline)).Seconds())
	switch {
	case errors.Is(err, store.ErrRefused):
		return s.reportAppendFailure(a, bayeux.ErrorNotKept, err)
	case err != nil:
		return s.reportAppendFailure(a, bayeux.ErrorStoreTimeout, err)
	}
	d.appends.WithLabelValues("kept").Inc()
	if s.cloud != nil {
		s.broadcast(a.record.Channel, &messages[0], channelFlags{}, audience{peers: true, keptIn: new(d.journal.Log(ctx))})
	}
	return ""
}

func (s *Server) reportAppendFailure(a *pendingAppend, bad bayeux.Error, why error) bayeux.Error {
	result := "not_kept"
	if bad == bayeux.ErrorStoreTimeout {
		result = "timeout"
	}
	s.durable.appends.WithLabelValues(result).Inc()
	if suppressed, ok := s.durable.appendWarnings.Allow(time.Now()); ok {
		s.log.Warn("a message for a durable channel was not confirmed", zap.String("channel", truncateForLog(a.record.Channel)),
			zap.String("result", result), zap.Error(why), zap.Int("suppressed", suppressed))
	}
	return bad
}

// appendQueue holds a session's appends. One is under way at a time, so that a retry cannot change their order.
type appendQueue struct {
	mu sync.Mutex
	// guarded by mu
	pending []*pendingAppend // the first is under way
	bytes   int
}

var errTooManyAppends = errors.New("too many messages wait for the store")

// enqueueAppend appends a after the session's earlier messages. It does not wait. The session's queue limits apply,
// and half of the backlog is left to the other channels.
func (s *Server) enqueueAppend(session *session, a *pendingAppend) {
	q, size := &session.ensureExtras().appends, a.size()
	q.mu.Lock()
	ok := len(q.pending) < s.cfg.MaxQueue && q.bytes < s.cfg.MaxQueueBytes && !s.backlog.halfFull() && s.backlog.reserve(size)
	if ok && len(q.pending) == 0 && !s.callbacks.Go(func() { s.runAppendQueue(q) }) {
		s.backlog.release(size)
		ok = false
	}
	if ok {
		q.pending, q.bytes = append(q.pending, a), q.bytes+size
		s.durable.waiting.Add(1)
	}
	q.mu.Unlock()
	if !ok {
		a.done(s.reportAppendFailure(a, bayeux.ErrorNotKept, errTooManyAppends))
	}
}

func (s *Server) runAppendQueue(q *appendQueue) {
	for more := true; more; {
		q.mu.Lock()
		a := q.pending[0]
		q.mu.Unlock()
		a.done(s.appendToStore(a))
		s.durable.waiting.Add(-1)
		s.backlog.release(a.size())
		q.mu.Lock()
		q.pending[0] = nil
		q.pending, q.bytes = q.pending[1:], q.bytes-a.size()
		more = len(q.pending) > 0
		if !more {
			q.pending = nil
		}
		q.mu.Unlock()
	}
}

// awaitAppends returns when no message of a client waits for the store, or ctx ends.
func (d *durable) awaitAppends(ctx context.Context) {
	for d != nil && d.waiting.Load() > 0 && ctx.Err() == nil {
		sleep.For(ctx, drainPause)
	}
}

// awaitedReply is the reply to a publish that waits for the store.
type awaitedReply struct {
	append  *pendingAppend
	reply   bayeux.Reply
	message *Message // passed to Reply extensions
	index   int      // its place among the exchange's replies
	send    bool     // no extension has suppressed it
}

func (r *awaitedReply) setResult(s *Server, from *session, bad bayeux.Error) {
	if bad != "" {
		r.reply = r.reply.Fail(bad)
		s.stats.countError(bad)
		from.recordRefusal(bayeux.OperationPublish, r.reply.Channel, bad)
	}
	r.reply, r.send = s.runReplyExtensions(r.message, from, r.reply)
}

// finishAppends appends the exchange's durable messages. A socket goes on reading, and gets their replies when they are
// ready. An HTTP answer has to wait for them.
func (x *exchange) finishAppends() {
	s, session, k := x.srv, x.session, x.sock
	var replies sync.WaitGroup
	for _, r := range x.awaited {
		replies.Add(1)
		r.append.done = func(bad bayeux.Error) {
			defer replies.Done()
			r.setResult(s, session, bad)
			if r.send && k != nil {
				k.queueReplies(r.reply)
			}
		}
		if x.local != nil { // its callbacks may publish, and would wait for themselves in the queue
			r.append.done(s.appendToStore(r.append))
		} else {
			s.enqueueAppend(session, r.append)
		}
	}
	if k != nil {
		return
	}
	if x.carriesQueue { // messages must not wait for this answer
		session.endBatch()
		defer session.startBatch()
	}
	replies.Wait()
	all, from := make([]bayeux.Reply, 0, len(x.replies)+len(x.awaited)), 0
	for _, r := range x.awaited {
		all, from = append(all, x.replies[from:r.index]...), r.index
		if r.send {
			all = append(all, r.reply)
		}
	}
	x.replies = append(all, x.replies[from:]...)
}
