package object

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
)

// callTimeout is how long a call without a deadline waits, as in CometD.
const callTimeout = 5 * time.Second

// call waits for its result. The service's mu guards it until done is closed.
type call struct {
	id      int64
	awaited map[string]bool // by URL: who may still answer
	done    chan struct{}
	data    bayeux.RawJSON
	err     error
}

// finish ends the call, unless it has ended.
func (c *call) finish(data bayeux.RawJSON, err error) {
	if c.awaited != nil {
		c.awaited, c.data, c.err = nil, data, err
		close(c.done)
	}
}

// markUnanswered records why a comet gives no result. If none does, the call fails with the most cautious reason: a comet
// that has left may have done the work, and a busy one may be the owner.
func (c *call) markUnanswered(url string, why error) {
	if !c.awaited[url] {
		return
	}
	if !errors.Is(c.err, ErrLeft) && (c.err == nil || !errors.Is(why, ErrIgnored)) {
		c.err = why
	}
	delete(c.awaited, url)
	if len(c.awaited) == 0 {
		c.finish("", c.err)
	}
}

// Call calls the comet with this Oort URL, which may be this one, and waits for the result: until ctx ends, or for 5 s if
// it has no deadline. It fails at once with [oort.ErrUnreachable] if that comet is no member, and with [ErrLeft] when it
// leaves. The error of a handler comes as a [*Failure], and so does an ignored call from CometD.
func (s *Service[P, R]) Call(ctx context.Context, url string, parameter P) (R, error) {
	return s.callAndWait(ctx, url, false, parameter)
}

// CallOwner calls all comets, also this one, when it is unknown which owns what the call is about. The others return
// [ErrIgnored], and the first result or [*Failure] counts. If all ignore the call, it fails with ErrIgnored. But CometD's
// servers ignore it in silence, so with one of them in the cloud it waits for as long as [Service.Call] does.
func (s *Service[P, R]) CallOwner(ctx context.Context, parameter P) (R, error) {
	return s.callAndWait(ctx, "", true, parameter)
}

func (s *Service[P, R]) callAndWait(ctx context.Context, url string, everybody bool, parameter P) (result R, err error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTimeout)
		defer cancel()
	}
	if err := s.awaitCloud(ctx); err != nil {
		return result, err
	}
	text, err := s.encodeWithinLimit(parameter)
	if err != nil {
		return result, fmt.Errorf("the parameter: %w", err)
	}
	c, err := s.registerCall(url, everybody)
	if err != nil {
		return result, err
	}
	defer s.removeCall(c)

	deadline, _ := ctx.Deadline()
	timeout := jsonInt(time.Until(deadline).Milliseconds() + 1)
	request := s.newEnvelope(c.id).With(fieldTimeout, timeout).With(fieldParameter, text)
	if !everybody {
		err = s.sendTo(url, s.requests, request)
	} else if s.cloud != nil {
		err = s.cloud.Broadcast(s.broadcast, request)
	}
	if everybody && err == nil {
		err = s.sendTo(s.self, s.broadcast, request)
	}
	if err != nil {
		return result, err
	}

	select {
	case <-ctx.Done():
		return result, ctx.Err()
	case <-c.done:
	}
	if c.err != nil {
		return result, c.err
	}
	if err := json.Unmarshal([]byte(c.data), &result); err != nil {
		return *new(R), fmt.Errorf("the result: %w", err)
	}
	return result, nil
}

// awaitCloud holds back the calls of a comet that has just started. It would take itself for the whole cloud.
func (s *Service[P, R]) awaitCloud(ctx context.Context) error {
	if s.cloud != nil && !s.linked.Load() {
		s.cloud.WaitMembers(ctx)
		s.linked.Store(ctx.Err() == nil)
	}
	return ctx.Err()
}

func (s *Service[P, R]) registerCall(url string, everybody bool) (*call, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, ErrClosed
	}
	s.lastID++
	c := &call{id: s.lastID, awaited: map[string]bool{}, done: make(chan struct{})}
	for member := range s.comets {
		if everybody || member == url {
			c.awaited[member] = true
		}
	}
	if len(c.awaited) == 0 {
		return nil, fmt.Errorf("%q: %w", url, oort.ErrUnreachable)
	}
	s.calls[c.id] = c
	return c, nil
}

func (s *Service[P, R]) removeCall(c *call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.calls, c.id)
}

// handleResult applies a result from a comet that is still awaited. Late results are normal, and ignored.
func (s *Service[P, R]) handleResult(from string, id int64, result bayeux.RawJSON) {
	data := cmp.Or(result.Field(fieldData), "null")
	succeeded, declined := result.Field(fieldSucceeded) == "true", declines[result.Field(fieldDeclined).Text()]
	s.mu.Lock()
	defer s.mu.Unlock()
	switch c := s.calls[id]; {
	case c == nil || !c.awaited[from]:
	case succeeded:
		c.finish(data, nil)
	case declined != nil:
		c.markUnanswered(from, declined)
	default:
		c.finish("", &Failure{Comet: from, Data: data})
	}
}
