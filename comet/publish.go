package comet

import (
	"slices"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
)

// publish handles a message on a broadcast or service channel.
func (x *exchange) publish(m *bayeux.Message, reply bayeux.Reply) bayeux.Reply {
	s, peer := x.srv, x.session.peer
	name := bayeux.CleanChannel(m.Channel)
	switch {
	case bayeux.KindOf(m.Channel) == bayeux.Meta:
		return reply.Fail(bayeux.Denied(bayeux.OperationChannelCreate, bayeux.ReasonPolicy))
	case bayeux.IsWild(name):
		return reply.Fail(bayeux.ErrorChannelInvalid)
	case protected(name) && !peer, s.channels.derived(name):
		return reply.Fail(bayeux.Denied(bayeux.OperationPublish, bayeux.ReasonNotGranting))
	case bayeux.KindOf(name) == bayeux.Broadcast && m.Data == "":
		// Without data it would look like a reply to its subscribers. A service
		// call needs none.
		return reply.Fail(bayeux.ErrorDataMissing)
	}
	if bad := x.authorize(m, operation{OperationPublish, name, bayeux.OperationPublish}, bayeux.OperationChannelCreate); bad != "" {
		return reply.Fail(bad)
	}
	if x.clientReset() { // while the policy took its time
		return reply.Fail(bayeux.ErrorCometLost)
	}
	s.stats.publishes.Inc()
	switch {
	case name == bayeux.ChannelStore:
		s.durable.noteStoreReport(x.session, "", m.Data)
	case protected(name):
		s.cloud.PeerMessage(x.session.id, m)
	default:
		// What comes from a peer stays here: one hop only.
		var bad bayeux.Error
		start := time.Now()
		if x.appending, bad = s.publish(name, m, x.messageFor, x.session, audience{ordinary: true, peers: !peer}); bad != "" {
			return reply.Fail(bad)
		}
		if x.appending != nil {
			x.appending.key = x.session.repeatKey(m)
		}
		if x.appending == nil && !peer {
			s.stats.plainLatency.Observe(time.Since(start).Seconds())
		}
	}
	reply.Successful = true
	return reply
}

// Deliver passes a message published at another comet to this comet's listeners and subscribers. It does not forward
// the message to other comets. To keep the order of a publisher's messages, call it in that order.
func (s *Server) Deliver(m *bayeux.Message) {
	name := bayeux.CleanChannel(m.Channel)
	if bayeux.KindOf(name) != bayeux.Broadcast || bayeux.IsWild(name) || !bayeux.ValidChannel(name) || protected(name) {
		return
	}
	// A deletion by a listener affects only this comet: the publisher already has its reply.
	_, _ = s.publish(name, m, func(m *bayeux.Message) *Message {
		return &Message{Message: m, Forwarded: true}
	}, nil, audience{ordinary: true})
}

// publish passes a message to the listeners and then, on a broadcast channel, to the subscribers. see
// wraps the message for callbacks, if there are any. The error is empty unless the message was
// deleted. A message that begins here on a durable channel goes to nobody yet: the caller has to append it.
func (s *Server) publish(name string, in *bayeux.Message, see func(*bayeux.Message) *Message, from *session, to audience) (*pendingAppend, bayeux.Error) {
	if s.channels.derived(name) {
		return nil, bayeux.ErrorChannelInvalid
	}
	lazy := false
	if s.registered.listeners.Load() > 0 {
		m := see(in)
		if bad := s.notify(name, m); bad != "" {
			return nil, bad
		}
		lazy = m.Lazy
	}
	if bayeux.KindOf(name) != bayeux.Broadcast {
		return nil, ""
	}
	if !s.extensions.empty() && !(from != nil && from.peer) {
		m := see(in)
		if !s.outgoingMessage(&s.extensions, nil, m) {
			return nil, bayeux.ErrorMessageDeleted
		}
		lazy = lazy || m.Lazy
	}
	flags := s.registered.flagsFor(name)
	if flags.toPublisher < 0 || flags.toPublisher == 0 && !s.cfg.BroadcastToPublisher {
		to.not = from
	}
	if in.Ext != "" && in.ExtField(resume.Ext) != "" {
		in.SetExt(resume.Ext, "") // or a publisher could move the positions of subscribers
	}
	if to.peers && s.durable.keeps(name) {
		return s.newAppend(name, in, to.not), ""
	}
	s.noteUnkept(name, !to.peers)
	flags.lazy = flags.lazy || lazy
	s.broadcast(name, in, flags, to)
	return nil, ""
}

// notify calls the listeners, the widest pattern first.
func (s *Server) notify(name string, m *Message) bayeux.Error {
	for _, pattern := range slices.Backward(bayeux.Covering(name)) {
		for _, l := range s.registered.of(pattern).listeners {
			bad := bayeux.ErrorInternal
			s.callSafely("a listener", func() { bad = l.call(m) })
			if bad != "" {
				return bad
			}
		}
	}
	return ""
}

// broadcast queues a message for subscribers. They share one encoding, except for sessions with
// Outgoing extensions.
func (s *Server) broadcast(name string, m *bayeux.Message, f flags, to audience) {
	copies, full, extended := s.channels.fanOut(name, to, func() *outgoing {
		return newOutgoing(bayeux.CleanChannel(m.Channel), m.AppendBroadcast(nil), f.wait(s.cfg.MaxLazyTimeout))
	})
	for _, session := range extended {
		own := *m
		seen := &Message{Message: &own, Lazy: f.lazy}
		if !s.outgoingMessage(session.extensions(), session.handle(), seen) {
			continue
		}
		o := newOutgoing(bayeux.CleanChannel(own.Channel), own.AppendBroadcast(nil), flags{lazy: seen.Lazy, lazyTimeout: f.lazyTimeout}.wait(s.cfg.MaxLazyTimeout))
		if why, ok := session.enqueue(o); !ok {
			full = append(full, overflow{session, why, o})
			continue
		}
		copies++
	}
	s.stats.deliveries.Add(float64(copies))
	for _, o := range full {
		s.overflow(o.session, o.why, o.message)
	}
}

// When a frozen comet resumes, it reads what clients sent in the meantime. A balancer that declared it
// dead will have reset those connections and told the clients that their messages were lost, and the
// clients will have moved on. Publishing those messages now would deliver them late, after newer ones
// from the same clients.
