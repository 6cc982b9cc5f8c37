package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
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
