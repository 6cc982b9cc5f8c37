package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
)

// requests is what became of one session's subscribes and unsubscribes, by subscription. It is guarded by positions.mu.
type requests struct {
	accepted           map[string]bool
	lacking            map[string]bool // the application wants it, and the server may not have it
	unsubscribePending map[string]bool // an unsubscribe has had no answer, and may yet undo a later subscribe

	lastTurn          map[string]*turn // see durable_turns.go
	waitingSubscribes map[string]int   // how many wait for their turn
}

func newRequests() *requests {
	return &requests{
		accepted: map[string]bool{}, lacking: map[string]bool{}, unsubscribePending: map[string]bool{},
		lastTurn: map[string]*turn{}, waitingSubscribes: map[string]int{},
	}
}

func (p *positions) beginSession() *requests {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests = newRequests()
	clear(p.unsubscribing)
	return p.requests
}

// queueSetDisconnected sets positions.disconnected before the callback that is queued next. By then the connection
// may have changed again.
func (c *Client) queueSetDisconnected(disconnected bool) {
	if p := c.positions; p != nil {
		c.queueCallback(func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.disconnected = disconnected
		})
	}
}

// applyRequestedOrigins moves the subscriptions of a batch to where the application wants them to begin.
func (p *positions) applyRequestedOrigins(reqs []Request) error {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	ended, due := map[string]bool{}, map[string]origin{}
	for _, req := range reqs {
		marks := req.Ext.Field(resume.Ext)
		for _, written := range req.Subscription {
			name := bayeux.CleanChannel(written)
			if req.Channel != bayeux.MetaSubscribe {
				ended[name] = true
				continue
			}
			p.applyMarkLocked(name, resume.ParseMark(marks.Field(written)))
			if o, ok := p.deferred[name]; ok {
				if p.requests.accepted[name] && !ended[name] {
					return fmt.Errorf("%s: %w", name, ErrSubscribed)
				}
				due[name] = o
			}
		}
	}
	for name, o := range due {
		p.applyOriginLocked(name, o)
	}
	return nil
}

// maxSeconds fits a Duration.
const maxSeconds = 1 << 31

// applyMarkLocked ignores a mark that is repeated, since OnHandshake sends the same request in each session.
func (p *positions) applyMarkLocked(name string, m resume.Mark) {
	switch {
	case m == p.given[name]:
		return
	case m.Seconds > 0:
		p.setOriginLocked(name, origin{since: time.Now().Add(-time.Duration(min(m.Seconds, maxSeconds)) * time.Second)})
	case m.Position > 0:
		p.setOriginLocked(name, origin{place: resume.Place{Start: m.Position, Position: m.Position}})
	default:
		return
	}
	p.given[name] = m
}

// noteOutcome takes the results of a batch. r is nil if it had no session.
func (p *positions) noteOutcome(r *requests, reqs []Request, replies []Reply, batchErr error) {
	if r == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, req := range reqs {
		err := batchErr
		if err == nil {
			err = replies[i].Err()
		}
		for _, name := range cleanChannels(req.Subscription) {
			if req.Channel == bayeux.MetaSubscribe {
				r.noteSubscribe(name, err)
			} else {
				r.noteUnsubscribe(name, err)
			}
		}
	}
}

func (r *requests) noteSubscribe(name string, err error) {
	if err == nil {
		r.accepted[name] = true
	}
	if r.unsubscribePending[name] || (isTransientFailure(err) && !r.accepted[name]) {
		r.lacking[name] = true
	} else {
		delete(r.lacking, name)
	}
}

func (r *requests) noteUnsubscribe(name string, err error) {
	delete(r.lacking, name)
	switch {
	case err == nil:
		delete(r.accepted, name)
	case isTransientFailure(err) && !errors.Is(err, ErrNoSession) && !errors.Is(err, ErrBusy):
		r.unsubscribePending[name] = true
	}
}

func (p *positions) lacksSubscription(r *requests) bool {
	if r == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(r.lacking) > 0
}

// isTransientFailure reports whether a request has failed on its way, so that the same one may succeed later. A comet whose
// backend is away ends the session by itself when the subscribe can succeed.
func isTransientFailure(err error) bool {
	if e, ok := errors.AsType[*ReplyError](err); ok {
		switch bayeux.Error(e.Text) { // what a balancer says in a comet's place
		case bayeux.ErrorSessionUnknown, bayeux.ErrorCometLost, bayeux.ErrorNoComet, bayeux.ErrorTooMany:
			return true
		}
		return false
	}
	if e, ok := errors.AsType[*StatusError](err); ok {
		return e.Status >= http.StatusInternalServerError || e.Status == http.StatusTooManyRequests || e.Status == http.StatusRequestTimeout
	}
	if e, ok := errors.AsType[*CloseError](err); ok {
		return e.Code != websocket.CloseMessageTooBig
	}
	var malformed *json.MarshalerError
	return err != nil && !errors.As(err, &malformed) && !errors.Is(err, context.Canceled)
}

const (
	// delayedStep is how many delayed subscribes are repeated at a time. A comet asks its backend about as many at once.
	delayedStep = 8
	// delayedPause precedes another attempt. It is short, because the real wait takes place in the comet's queue.
	delayedPause = 100 * time.Millisecond
)

func (r *Reply) isDelayed() bool {
	return r.Channel == bayeux.MetaSubscribe && !r.Successful && r.ExtField(bayeux.ExtDelayed) != ""
}

// repeatDelayed repeats the subscribes that a comet has had no time for, and replaces their replies. Otherwise they would count
// as lost, and a new session would meet the same delay. Each channel gets its own message, so that a long array makes progress.
func (c *Client) repeatDelayed(ctx context.Context, s *session, reqs []Request, replies []Reply) ([]Reply, error) {
	var waiting []Request
	var origins []int // For each of waiting, this has its index in reqs.
	for i, req := range reqs {
		if !replies[i].isDelayed() {
			continue
		}
		for _, name := range req.Subscription {
			if !unsubscribesFrom(reqs[i:], name) {
				req.Subscription = []string{name}
				waiting = append(waiting, req)
				origins = append(origins, i)
			}
		}
	}
	for len(waiting) > 0 {
		n := min(len(waiting), delayedStep)
		got, err := c.sendBatch(ctx, s, waiting[:n])
		if err != nil {
			return nil, err
		}
		for j, reply := range got {
			switch result := &replies[origins[j]]; {
			case reply.isDelayed():
				waiting = append(waiting, waiting[j])
				origins = append(origins, origins[j])
				time.Sleep(delayedPause)
			case result.Successful || result.isDelayed(): // An array keeps its first refusal.
				*result = reply
			}
		}
		waiting = waiting[n:]
		origins = origins[n:]
	}
	return replies, nil
}

func unsubscribesFrom(reqs []Request, name string) bool {
	return slices.ContainsFunc(reqs, func(req Request) bool {
		return req.Channel == bayeux.MetaUnsubscribe && slices.Contains(cleanChannels(req.Subscription), bayeux.CleanChannel(name))
	})
}

// minPart is a size of batch, in bytes, that any server is taken to accept.
const minPart = 4 << 10

// sendInParts halves a batch until its parts are within limit. The client does not know what the server accepts, but a
// batch that fits without positions must not fail because of them.
func (c *Client) sendInParts(ctx context.Context, l connection, msgs []wireMessage, limit int) ([]Reply, error) {
	out, err := c.encodeBatch(msgs...)
	if err != nil {
		return nil, err
	}
	names, _ := msgs[0].Subscription.([]string)
	switch {
	case len(out.body) <= limit:
	case len(msgs) > 1:
		first, err := c.sendInParts(ctx, l, msgs[:len(msgs)/2], limit)
		if err != nil {
			return nil, err
		}
		second, err := c.sendInParts(ctx, l, msgs[len(msgs)/2:], limit)
		if err != nil {
			return nil, err
		}
		return append(first, second...), nil
	case len(names) > 1:
		return c.splitSubscribe(ctx, l, msgs[0], names, limit)
	}
	return l.exchange(ctx, out, c.cfg.MaxNetworkDelay)
}

// splitSubscribe sends a subscribe as two. Its one reply is the first refusal, or else has the marks of both.
func (c *Client) splitSubscribe(ctx context.Context, l connection, m wireMessage, names []string, limit int) ([]Reply, error) {
	var last Reply
	var answered resume.Marks
	asked := m.Ext.Field(resume.Ext)
	for _, half := range [][]string{names[:len(names)/2], names[len(names)/2:]} {
		m.ID, m.Subscription, m.Ext = c.nextID(), half, m.Ext.With(resume.Ext, selectMarks(asked, half))
		replies, err := c.sendInParts(ctx, l, []wireMessage{m}, limit)
		if err != nil || !replies[0].Successful {
			return replies, err
		}
		last = replies[0]
		last.ExtField(resume.Ext).Members(func(name string, mark bayeux.RawJSON) { answered.Add(name, resume.ParseMark(mark)) })
	}
	all, err := json.Marshal(names)
	last.Subscription, last.Ext = bayeux.RawJSON(all), last.Ext.With(resume.Ext, answered.JSON())
	last.Raw = last.Raw.With("subscription", last.Subscription).With("ext", last.Ext)
	return []Reply{last}, err
}

func selectMarks(marks bayeux.RawJSON, names []string) bayeux.RawJSON {
	wanted := map[string]bool{}
	for _, name := range cleanChannels(names) {
		wanted[name] = true
	}
	var selected resume.Marks
	marks.Members(func(name string, mark bayeux.RawJSON) {
		if wanted[name] {
			selected.Add(name, resume.ParseMark(mark))
		}
	})
	return selected.JSON()
}
