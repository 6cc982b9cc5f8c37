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

// wants returns the index of the unanswered request that m replies to, or -1.
func (k *call) wants(m *bayeux.Message) int {
	for i, id := range k.ids {
		if id == m.ID && k.replies[i].ID == "" {
			return i
		}
	}
	return -1
}

func (k *call) answer(i int, m *bayeux.Message) {
	k.replies[i] = Reply{Message: *m}
	if k.unanswered--; k.unanswered == 0 {
		close(k.done)
	}
}

// answers looks up the call that is waiting for a reply. It returns a function that delivers the
// reply, or nil if no call is waiting.
type answers func(m *bayeux.Message) (deliver func())

// receive dispatches incoming messages in order: replies to the waiting calls, the rest to the inbox.
// After an error the connection is unusable.
func (c *Client) receive(l connection, msgs []bayeux.Message, find answers) error {
	receipt, acks := c.counters()
	for i := range msgs {
		m := &msgs[i]
		if isReply(m) {
			deliver := find(m)
			if c.positions.concern(m) {
				if err := c.track(l, m, deliver != nil); err != nil {
					c.inbox.drop(c.countLost(msgs[i:]))
					return err
				}
			}
			switch {
			case deliver == nil:
				c.lateReplies.Add(1)
			case m.Channel == bayeux.MetaHandshake && m.Successful && m.ClientID != "":
				// Establish the session before Run sees the reply, so that OnHandshake is queued ahead
				// of the next message.
				c.establish(l, Reply{Message: *m})
				receipt, acks = c.counters()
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
		if acks.skip(l) {
			continue
		}
		if err := c.queue(l, m); err != nil {
			if receipt == nil && acks == nil { // or else the server resends them
				c.inbox.drop(c.countLost(msgs[i:]))
			}
			return err
		}
		acks.add()
		if receipt.add(len(m.Raw)) {
			l.tell(receipt.received.Load())
		}
	}
	return nil
}

// queue puts a message into the inbox.
func (c *Client) queue(l connection, m *bayeux.Message) error {
	if c.positions.concern(m) {
		return c.track(l, m, false)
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
		if !isReply(&msgs[i]) && bayeux.KindOf(msgs[i].Channel) != bayeux.Meta && !c.positions.concern(&msgs[i]) {
			n++
		}
	}
	return n
}

// establish makes the session that a handshake reply tells of, and queues
// OnHandshake.
func (c *Client) establish(l connection, reply Reply) {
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
	c.queueDown(false)
	c.change(func() {
		if c.cfg.OnHandshake != nil {
			c.cfg.OnHandshake(reply)
		}
		close(s.handled)
	})
}

// change queues a callback that tells of a change of the connection.
func (c *Client) change(tell func()) {
	c.inbox.offer(event{tell: tell}) // changes always fit
}

// deliver runs the callbacks until the inbox closes.
func (c *Client) deliver() {
	for {
		e, ok := c.inbox.take()
		if !ok {
			return
		}
		if e.progress != nil {
			c.advance(e.progress)
		}
		switch {
		case e.tell != nil:
			e.tell()
		case e.msg != nil && c.cfg.OnMessage != nil:
			c.cfg.OnMessage(e.msg)
		}
	}
}
