package client

import (
	"context"
	"slices"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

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
