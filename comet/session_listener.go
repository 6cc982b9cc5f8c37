package comet

// Cause is the reason why a session ended.
type Cause string

const (
	// CauseClient: its client disconnected.
	CauseClient Cause = "client"
	// CauseServer: the program ended it with [Session.Disconnect].
	CauseServer Cause = "server"
	// CauseExpired: its client did not connect in time, or the program ended it with [Session.Expire].
	CauseExpired Cause = "expired"
	// CauseQueue: its queue was full.
	CauseQueue Cause = "queue"
	// CauseMoved: it was handed over to another comet; see [Server.Drain]. Its [State] here is StateExpired.
	CauseMoved Cause = "moved"
)

// SessionListener is notified when sessions of clients begin and end. Each function may be nil.
// They are called without any lock, and may call everything in this package. A panic is logged and
// has no other effect. Removed is not called when the whole comet stops.
type SessionListener struct {
	// Added is called in the goroutine that handles the handshake m, when the session has been created
	// and before its client gets the reply.
	Added func(s *Session, m *Message)

	// Removed is called once for each session that was added, after the session and its subscriptions have ended. It
	// should be quick, because expired sessions are removed one after the other in one goroutine.
	Removed func(s *Session, why Cause)
}

// SubscriptionListener is notified of subscriptions by clients. Its functions are called like those
// of a [SessionListener]. Subscriptions to service channels, which have no effect, are not
// reported.
type SubscriptionListener struct {
	// Subscribed is called when a session has newly subscribed to a channel, before the reply is
	// sent. m is the /meta/subscribe.
	Subscribed func(s *Session, channel string, m *Message)

	// Unsubscribed is called when a session has unsubscribed from a channel, was removed from it, or has ended. m
	// is nil unless the client has unsubscribed.
	Unsubscribed func(s *Session, channel string, m *Message)
}

// AddSessionListener adds a listener for all sessions. Calling remove removes it.
func (s *Server) AddSessionListener(l SessionListener) (remove func()) {
	return s.sessionListeners.add(l)
}

// AddSubscriptionListener adds a listener for subscriptions to all channels. Calling remove removes
// it.
func (s *Server) AddSubscriptionListener(l SubscriptionListener) (remove func()) {
	return s.subscriptionListeners.add(l)
}

func (s *Server) notifySessionAdded(session *session, m *Message) {
	for _, l := range s.sessionListeners.all() {
		if l.call.Added != nil {
			session.runRepeatableSetup(func() {
				s.callSafely("a session listener", func() { l.call.Added(session.asPublic(), m) })
			})
		}
	}
}

// notifySessionRemoved notifies the listeners that a session and its subscriptions have ended.
func (s *Server) notifySessionRemoved(session *session, channels []string, why Cause) {
	for _, channel := range channels {
		s.notifyUnsubscribed(session, channel, nil)
	}
	x := session.ensureExtras()
	x.mu.Lock()
	callbacks := x.removed
	x.removed, x.cause = nil, why
	x.mu.Unlock()
	x.calls.cancelAll()
	for _, f := range callbacks {
		s.callSafely("a session listener", func() { f(session.asPublic(), why) })
	}
	for _, l := range s.sessionListeners.all() {
		if l.call.Removed != nil {
			s.callSafely("a session listener", func() { l.call.Removed(session.asPublic(), why) })
		}
	}
}

func (s *Server) notifySubscribed(session *session, channel string, m *Message) {
	for _, l := range s.subscriptionListenersOf(channel) {
		if l.call.Subscribed != nil {
			s.callSafely("a subscription listener", func() { l.call.Subscribed(session.asPublic(), channel, m) })
		}
	}
}

func (s *Server) notifyUnsubscribed(session *session, channel string, m *Message) {
	for _, l := range s.subscriptionListenersOf(channel) {
		if l.call.Unsubscribed != nil {
			s.callSafely("a subscription listener", func() { l.call.Unsubscribed(session.asPublic(), channel, m) })
		}
	}
}

// hasSubscriptionListeners tells whether anybody wants to know of subscriptions to a channel.
func (s *Server) hasSubscriptionListeners(channel string) bool {
	return len(s.subscriptionListenersOf(channel)) > 0
}

// subscriptionListenersOf returns the server's subscription listeners, followed by the channel's.
func (s *Server) subscriptionListenersOf(channel string) []*callbackEntry[SubscriptionListener] {
	all := s.subscriptionListeners.all()
	if s.registered.subscriptions.Load() == 0 {
		return all
	}
	return append(all[:len(all):len(all)], s.registered.forName(channel).subscriptions...)
}
