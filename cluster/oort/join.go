package oort

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
)

// A batch is sent in one frame, and peers limit the frame size (CometD's maxMessageSize is 64 KiB by
// default). Larger batches are split, preserving order.
const (
	maxBatchBytes = 32 << 10
	// requestBytes is what a request takes besides its channel and data: id,
	// clientId and the names of the fields.
	requestBytes = 192
)

// task is the next thing to send on a link.
type task struct {
	session  uint64
	peerID   string
	requests []client.Request
	join     bool             // a join batch; else a change of subscriptions
	renewals []client.Request // go first if the peer does not resend what a broken connection has lost
}

// sendPending sends the link's pending requests. It returns false if some failed and must be retried later.
func (l *link) sendPending(ctx context.Context, cl *client.Client) bool {
	for {
		t := l.cloud.nextTask(l)
		if len(t.requests) == 0 {
			return true
		}
		if t.join && (len(t.renewals) == 0 || !cl.Resumes()) {
			l.cloud.notifyResubscribing(t.peerID)
			t.requests = append(t.renewals, t.requests...)
		}
		var last bool
		for batch := range splitBatches(t.requests) {
			replies, err := sendBatch(ctx, cl, batch)
			if err != nil {
				l.cloud.retryChanges(l, t)
				return false
			}
			last = l.cloud.applyReplies(l, t.session, batch, replies)
		}
		if t.join && !l.cloud.finishJoin(l, t.session, last) {
			return false
		}
	}
}

// nextTask returns the link's next task, which is empty if there is nothing to send.
func (c *Cloud) nextTask(l *link) task {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch l.state {
	case Joining:
		renewals := l.resubscribeRequests() // before joinBatch adds to the subscriptions
		return task{session: l.session, peerID: l.peerID, requests: c.joinBatch(l), join: true, renewals: renewals}
	case Joined:
		return task{session: l.session, requests: append(c.takeSubscriptionChanges(l), l.takeRejoin()...)}
	}
	return task{}
}

// resubscribeRequests unsubscribes from the components' channels and subscribes again, because the peer's components send their
// state only for a new subscription. The lock is held.
func (l *link) resubscribeRequests() (reqs []client.Request) {
	for ch := range l.subscriptions {
		if isClusterChannel(ch) && l.cloud.interests[ch] != nil {
			reqs = append(reqs, client.UnsubscribeRequest(ch), client.SubscribeRequest(ch))
		}
	}
	return reqs
}

// joinBatch builds the requests described under "Joining" in the package doc. The lock is held.
func (c *Cloud) joinBatch(l *link) []client.Request {
	reqs := make([]client.Request, 0, len(c.interests)+3)
	reqs = append(reqs, client.SubscribeRequest(channelCloud))
	channels := make([]string, 0, len(c.interests))
	for ch := range c.interests {
		channels = append(channels, ch)
		l.subscriptions[ch] = subscriptionSent
		delete(l.dirty, ch)
	}
	slices.Sort(channels)
	for _, ch := range channels {
		reqs = append(reqs, client.SubscribeRequest(ch))
	}
	for list := range splitURLs(c.linkedURLs(), maxBatchBytes/2) {
		reqs = append(reqs, client.PublishRequest(channelCloud, mustJSON(list)))
	}
	return append(reqs, client.PublishRequest(channelJoin, c.self.joinPayload()))
}

// linkedURLs lists the URLs of the comets to which we have an established link. The lock is held.
func (c *Cloud) linkedURLs() []string {
	var urls []string
	for _, l := range c.links {
		if l.peerURL != "" && l.state != Duplicate {
			urls = append(urls, l.peerURL)
		}
	}
	slices.Sort(urls)
	return slices.Compact(urls)
}

// takeSubscriptionChanges returns the requests that bring our subscriptions at the peer up to date. The lock is held.
func (c *Cloud) takeSubscriptionChanges(l *link) []client.Request {
	const most = maxBatchBytes / requestBytes
	reqs := make([]client.Request, 0, min(len(l.dirty), most))
	for ch := range l.dirty {
		if len(reqs) == most {
			break
		}
		delete(l.dirty, ch)
		wanted, m := c.interests[ch] != nil, l.subscriptions[ch]
		switch {
		case wanted && m != subscriptionConfirmed && m != subscriptionDenied:
			reqs = append(reqs, client.SubscribeRequest(ch))
		case !wanted && m == subscriptionDenied:
			delete(l.subscriptions, ch)
			continue
		case !wanted && m != 0:
			reqs = append(reqs, client.UnsubscribeRequest(ch))
		default:
			continue
		}
		l.subscriptions[ch] = subscriptionSent
	}
	return reqs
}

// applyReplies updates the link's subscriptions from the replies to a batch. It reports whether the
// last reply was successful.
func (c *Cloud) applyReplies(l *link, session uint64, batch []client.Request, replies []client.Reply) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.session != session || len(replies) != len(batch) {
		return false
	}
	if l.state == Joined && l.gossip != gossipFailed {
		l.late = false
	}
	for i, req := range batch {
		if len(req.Subscription) == 0 || req.Subscription[0] == channelCloud {
			continue
		}
		ch := req.Subscription[0]
		switch {
		case req.Channel == bayeux.MetaUnsubscribe:
			delete(l.subscriptions, ch)
		case replies[i].Successful:
			l.subscriptions[ch] = subscriptionConfirmed
		default:
			l.subscriptions[ch] = subscriptionDenied
			c.counts.denied.Add(1)
			c.warnLimited("denied", "a comet refuses to forward a channel",
				zap.String("url", l.url), zap.String("channel", ch), zap.String("error", replies[i].Error))
		}
		c.releaseWaiters(ch)
	}
	return replies[len(replies)-1].Successful
}

// retryChanges marks unanswered subscription changes as dirty again.
func (c *Cloud) retryChanges(l *link, t task) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.session != t.session || t.join {
		return
	}
	for _, req := range t.requests {
		if req.Channel == channelJoin {
			l.rejoinDue = true
			continue
		}
		ch := req.Subscription[0]
		if l.subscriptions[ch] == subscriptionSent {
			l.dirty[ch] = struct{}{}
		}
	}
}

// finishJoin ends a join: joined if its last reply was successful. It is false when the
// join must be sent again.
func (c *Cloud) finishJoin(l *link, session uint64, successful bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.session != session {
		return true // a newer session has started, and sends its own join
	}
	if !successful {
		c.warnLimited("join-refused", "a comet did not accept the join; retrying", zap.String("url", l.url))
		return false
	}
	c.applyLinkEvent(l, evJoined)
	return true
}

// splitBatches cuts requests into pieces of at most maxBatchBytes, in order.
func splitBatches(reqs []client.Request) func(yield func([]client.Request) bool) {
	return splitBySize(reqs, maxBatchBytes, func(r client.Request) int {
		n := requestBytes + len(r.Channel) + len(r.Data)
		for _, s := range r.Subscription {
			n += len(s)
		}
		return n
	})
}

// splitURLs cuts a list of URLs into pieces of at most limit bytes; an empty list is one
// empty piece.
func splitURLs(urls []string, limit int) func(yield func([]string) bool) {
	if len(urls) == 0 {
		return func(yield func([]string) bool) { yield([]string{}) }
	}
	return splitBySize(urls, limit, func(u string) int { return len(u) + len(`"",`) })
}

func splitBySize[T any](list []T, limit int, size func(T) int) func(yield func([]T) bool) {
	return func(yield func([]T) bool) {
		for begin := 0; begin < len(list); {
			end, n := begin+1, size(list[begin])
			for end < len(list) && n+size(list[end]) <= limit {
				n += size(list[end])
				end++
			}
			if !yield(list[begin:end:end]) {
				return
			}
			begin = end
		}
	}
}

// RepeatJoin makes a server of CometD before 3.0.9 send its users and its parts of all objects again, which it does only
// for a join. Other comets can be asked for those, and get nothing. It does not block, and does nothing if a join was
// repeated within [Config.JoinRetry].
func (c *Cloud) RepeatJoin(url string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.linkTo(url); l != nil && time.Since(l.rejoinedAt) >= c.cfg.JoinRetry {
		l.repeatJoin()
	}
}

// repeatJoin has the link send its join again, if the peer is that old. The lock is held.
func (l *link) repeatJoin() {
	if l.oldJoin && (l.state == Joining || l.state == Joined) {
		l.rejoinDue, l.rejoinedAt = true, time.Now()
		l.wakeRun()
	}
}

// takeRejoin returns the join that is due, if any. It waits for all pending subscriptions, so that no change after the state
// that the peer sends in response is missed. The lock is held.
func (l *link) takeRejoin() []client.Request {
	if !l.rejoinDue || len(l.dirty) > 0 {
		return nil
	}
	l.rejoinDue = false
	return []client.Request{client.PublishRequest(channelJoin, l.cloud.self.joinPayload())}
}
