package comet

import "github.com/halleycomet/halley/bayeux"

// outbox holds a reply and the messages that go with it over a socket: messages followed by a connect
// reply, or a handshake reply followed by the messages queued during the handshake. The writer leases
// the outbox before the queue. Only sessions that tie messages to replies have one; a nil outbox is
// empty.
type outbox struct {
	queue
	writer *socket // holds the lease
}

// ready tells whether there is something to lease, beingWritten whether it is
// leased, and hasMessages whether it has messages that are not.
func (p *outbox) ready() bool        { return p != nil && p.queue.ready() }
func (p *outbox) beingWritten() bool { return p != nil && p.leased > 0 }
func (p *outbox) hasMessages() bool  { return p.messages() > 0 && !p.beingWritten() }

// messages counts the entries that are neither replies nor leased.
func (p *outbox) messages() (n int) {
	if p == nil {
		return 0
	}
	for _, o := range p.waiting[p.leased:] {
		if !o.reply {
			n++
		}
	}
	return n
}

func (p *outbox) drop() {
	if p != nil {
		p.queue.drop()
	}
}

// takeAll empties the outbox and returns its messages. Nothing must be leased.
func (p *outbox) takeAll() []*outgoing {
	if p == nil {
		return nil
	}
	p.forgetReplies(0, len(p.waiting))
	return p.take()
}

// forgetReplies drops the replies in waiting[from:to], which the client no longer expects.
func (p *outbox) forgetReplies(from, to int) {
	kept := p.waiting[:from]
	for i, o := range p.waiting[from:] {
		if o.reply && from+i < to {
			p.count(o, -1)
		} else {
			kept = append(kept, o)
		}
	}
	clear(p.waiting[len(kept):])
	p.waiting = kept
}

// sendConnectReplyLocked sends the session's messages and a connect reply over its socket. With the
// ack extension it sends all unacknowledged messages, which include any that an earlier reply left in
// the outbox.
func (s *session) sendConnectReplyLocked(reply bayeux.Reply) {
	p := s.outboxLocked()
	if s.acks != nil {
		p.drop()
		reply.Ext = s.dispatchLocked(reply.Ext, p.append)
	} else {
		p.forgetReplies(p.leased, len(p.waiting))
		s.moveToOutboxLocked()
	}
	p.append(asOutgoing(&reply))
	s.accountLocked()
	s.sock.wake()
}

// takeForHandshake takes the messages queued during the handshake. With the ack extension they are the
// first batch.
func (s *session) takeForHandshake() (messages []*outgoing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.acks == nil {
		return s.takeLocked()
	}
	s.dispatchLocked("", func(o *outgoing) { messages = append(messages, o) })
	return messages
}

// sendHandshakeReply sends a handshake reply and then messages over k, which becomes the session's
// socket.
func (s *session) sendHandshakeReply(k *socket, reply bayeux.Reply, messages []*outgoing) {
	s.addHandshakeReply(reply, messages)
	s.bind(k)
}

func (s *session) addHandshakeReply(reply bayeux.Reply, messages []*outgoing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.outboxLocked()
	p.append(asOutgoing(&reply))
	for _, o := range messages {
		p.append(o)
	}
	s.accountLocked()
}

// moveToOutboxLocked lets what is queued leave over the socket.
func (s *session) moveToOutboxLocked() {
	if s.queue.leased > 0 {
		return // on its way already
	}
	p := s.outboxLocked()
	for _, o := range s.queue.take() {
		p.append(o)
	}
	s.clearLazyLocked()
}

func (s *session) outboxLocked() *outbox {
	if s.outbox == nil {
		s.outbox = new(outbox)
	}
	return s.outbox
}

// asOutgoing wraps a reply so that it can be queued in order with messages.
func asOutgoing(reply *bayeux.Reply) *outgoing {
	return &outgoing{json: reply.AppendJSON(nil), reply: true}
}
