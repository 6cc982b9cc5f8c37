package client

import "github.com/halleycomet/halley/bayeux"

// call is one exchange that waits for its replies.
type call struct {
	ids        []string
	replies    []Reply
	unanswered int
	err        error
	done       chan struct{} // closed when unanswered is 0 or err is set; both are final then
}

func newCall(ids []string) *call {
	return &call{ids: ids, replies: make([]Reply, len(ids)), unanswered: len(ids), done: make(chan struct{})}
}

// indexOfRequest returns the index of the unanswered request that m replies to, or -1.
func (c *call) indexOfRequest(m *bayeux.Message) int {
	for i, id := range c.ids {
		if id == m.ID && c.replies[i].ID == "" {
			return i
		}
	}
	return -1
}

func (c *call) setReply(i int, m *bayeux.Message) {
	c.replies[i] = Reply{Message: *m}
	c.unanswered--
	if c.unanswered == 0 {
		close(c.done)
	}
}

// replyLookup looks up the call that is waiting for a reply. It returns a function that delivers the
// reply, or nil if no call is waiting.
type replyLookup func(m *bayeux.Message) (deliver func())

// dispatchMessages dispatches incoming messages in order: replies to the waiting calls, the rest to the inbox.
// After an error the connection is unusable.
func (c *Client) dispatchMessages(l connection, msgs []bayeux.Message, find replyLookup) error {
	receipt, acks := c.sessionCounters()
	for i := range msgs {
		m := &msgs[i]
		if isReply(m) {
			deliver := find(m)
			if c.positions.affectedBy(m) {
				if err := c.trackAndQueue(l, m, deliver != nil); err != nil {
					c.inbox.countDropped(c.countLost(msgs[i:]))
					return err
				}
			}
			switch {
			case deliver == nil:
				c.lateReplies.Add(1)
			case m.Channel == bayeux.MetaHandshake && m.Successful && m.ClientID != "":
				// Establish the session before Run sees the reply, so that OnHandshake is queued ahead
				// of the next message.
				c.establishSession(l, Reply{Message: *m})
				receipt, acks = c.sessionCounters()
				deliver()
			default:
				deliver()
			}
			continue
		}
		if bayeux.KindOf(m.Channel) == bayeux.Meta {
			if m.Channel == bayeux.MetaDisconnect && m.Successful {
				return ErrServerDisconnect
			}
			c.lateReplies.Add(1)
			continue
		}
		if acks.skipDuplicate(l) {
			continue
		}
		if err := c.queueMessage(l, m); err != nil {
			if receipt == nil && acks == nil { // or else the server resends them
				c.inbox.countDropped(c.countLost(msgs[i:]))
			}
			return err
		}
		acks.countQueued()
		if receipt.countMessage(len(m.Raw)) {
			l.sendReceipt(receipt.received.Load())
		}
	}
	return nil
}

// queueMessage puts a message into the inbox.
func (c *Client) queueMessage(l connection, m *bayeux.Message) error {
	if c.positions.affectedBy(m) {
		return c.trackAndQueue(l, m, false)
	}
	return c.inbox.put(event{msg: m}, c.cfg.MaxNetworkDelay, l.broken())
}

// isReply tells a reply from a message on the same channel: a publish reply has
// no data. A server's own /meta/disconnect has no id (CometD does that).
func isReply(m *bayeux.Message) bool {
	if bayeux.KindOf(m.Channel) == bayeux.Meta {
		return m.HasID
	}
	return m.HasID && m.Data == ""
}

// countLost counts the messages that the server will not send again.
func (c *Client) countLost(msgs []bayeux.Message) (n int) {
	for i := range msgs {
		if !isReply(&msgs[i]) && bayeux.KindOf(msgs[i].Channel) != bayeux.Meta && !c.positions.affectedBy(&msgs[i]) {
			n++
		}
	}
	return n
}

// establishSession makes the session that a handshake reply tells of, and queues
// OnHandshake.
func (c *Client) establishSession(l connection, reply Reply) {
	s := &session{id: reply.ClientID, conn: l, handled: make(chan struct{}), requests: c.positions.beginSession()}
	switch {
	case !c.cfg.Resume:
	case reply.ExtField(bayeux.ExtReceived) != "":
		s.receipt = new(receipt)
	case grantsAcks(&reply):
		s.acks = newAcks(l, &reply)
	}
	c.mu.Lock()
	c.session = s
	c.mu.Unlock()
	c.handshakes.Add(1)
	c.queueSetDisconnected(false)
	c.queueCallback(func() {
		if c.cfg.OnHandshake != nil {
			c.cfg.OnHandshake(reply)
		}
		close(s.handled)
	})
}

// queueCallback queues a callback that tells of a change of the connection.
func (c *Client) queueCallback(tell func()) {
	c.inbox.tryPut(event{callback: tell}) // changes always fit
}

// runCallbacks runs the callbacks until the inbox closes.
func (c *Client) runCallbacks() {
	for {
		e, ok := c.inbox.take()
		if !ok {
			return
		}
		if e.progress != nil {
			c.applyProgress(e.progress)
		}
		switch {
		case e.callback != nil:
			e.callback()
		case e.msg != nil && c.cfg.OnMessage != nil:
			c.cfg.OnMessage(e.msg)
		}
	}
}
