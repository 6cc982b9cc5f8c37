package client

import (
	"context"
	"slices"

	"github.com/halleycomet/halley/bayeux"
)

// The subscribes and unsubscribes of one name take turns: each is sent when the one before it has been answered. A subscribe
// carries the position, which the reply to an earlier one may move. With the old position, the server would report the
// same gap again, and skip what was published in between.

// turn is a batch's place in the queues of its names.
type turn struct {
	names      []string
	subscribes []string
	after      []*turn
	done       chan struct{}
}

// takeTurn queues a batch behind those with the same names. It returns nil for a batch that needs no turn.
func (p *positions) takeTurn(r *requests, reqs []Request) *turn {
	if r == nil {
		return nil
	}
	t := &turn{}
	for _, req := range reqs {
		names := cleanChannels(req.Subscription)
		t.names = append(t.names, names...)
		if req.Channel == bayeux.MetaSubscribe {
			t.subscribes = append(t.subscribes, names...)
		}
	}
	if len(t.names) == 0 {
		return nil
	}
	t.done = make(chan struct{})
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range t.names {
		if last := r.lastTurn[name]; last != nil && last != t {
			t.after = append(t.after, last)
		}
		r.lastTurn[name] = t
	}
	for _, name := range t.subscribes {
		r.waitingSubscribes[name]++
	}
	return t
}

// awaitTurn returns when the earlier batches have ended, which takes at most MaxNetworkDelay for each.
func (p *positions) awaitTurn(r *requests, t *turn) {
	for _, earlier := range t.after {
		<-earlier.done
	}
	t.after = nil
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range t.subscribes {
		r.waitingSubscribes[name]--
		if r.waitingSubscribes[name] == 0 {
			delete(r.waitingSubscribes, name)
		}
	}
}

func (p *positions) endTurn(r *requests, t *turn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range t.names {
		if r.lastTurn[name] == t {
			delete(r.lastTurn, name)
		}
	}
	close(t.done)
}

// runBatchInTurn runs a batch when its turn has come, and then frees its place in inFlight. Once the batch is sent, the
// turn lasts until the reply, even if ctx ends and the caller stops waiting.
func (c *Client) runBatchInTurn(ctx context.Context, s *session, t *turn, reqs []Request) ([]Reply, error) {
	reqs = slices.Clone(reqs) // the caller may reuse them
	for i := range reqs {
		reqs[i].Subscription = slices.Clone(reqs[i].Subscription)
	}
	var replies []Reply
	var err error
	go func() {
		defer c.positions.endTurn(s.requests, t)
		defer func() { <-c.inFlight }()
		c.positions.awaitTurn(s.requests, t)
		err = ctx.Err()
		if err != nil {
			c.positions.noteOutcome(s.requests, reqs, nil, err)
			return
		}
		replies, err = c.runBatch(context.WithoutCancel(ctx), s, reqs)
	}()
	select {
	case <-t.done:
		return replies, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
