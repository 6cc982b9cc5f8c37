package comet

import (
	"slices"

	"github.com/halleycomet/halley/bayeux"
)

// Extension sees incoming messages before all other callbacks, and outgoing ones after them. Each function may be nil.
// Extensions of the server ([Server.AddExtension]) see the messages of all clients, those of a session
// ([Session.AddExtension]) only what that session sends and gets. Incoming functions run in the order in which the
// extensions were added, Reply and Outgoing in reverse order. Extensions of the server come before those of the session
// in both directions, as in CometD.
//
// The functions are called in the goroutine that handles a request or publishes, without any lock, and may call
// everything in this package. They should be quick, since Reply and Outgoing also delay other clients. Only Outgoing
// sees messages that other comets forward.
type Extension struct {
	// Incoming sees a message before it is processed. The channel and id are well formed, but the session may be
	// unknown (From is nil then). Incoming may change the message. If it returns false, the message is deleted. The
	// client then gets m.Reply if Incoming has set its Successful or Error field, and 404::message_deleted otherwise.
	// If it panics the reply is 500::internal_error.
	Incoming func(m *Message) bool

	// Reply sees the reply to a message, in m.Reply, before it is written. For a /meta/connect that is
	// held, this is at the end of the hold. If it returns false, the reply is not sent. If it panics,
	// the reply is sent as it is.
	Reply func(m *Message) bool

	// Outgoing sees a message before it is delivered, and may change it. If it returns false, the message is deleted.
	// The first parameter is the receiving session. It is nil when an extension of the server sees a published message,
	// which happens once for all subscribers. An extension of a session gets its own copy of the message. If Outgoing
	// panics, the message is delivered as it is. If a subscribe was confirmed before the backend had decided, Outgoing sees its
	// messages when they are published, although a denial may yet discard them.
	Outgoing func(to *Session, m *Message) bool
}

// AddExtension adds an extension for all messages. Calling remove removes it. The extension may see replies to messages
// that arrived before it was added.
func (s *Server) AddExtension(e Extension) (remove func()) { return s.extensions.add(e) }

// runIncomingExtensions shows a message to the extensions. The reply is final when ok is false.
func (s *Server) runIncomingExtensions(m *Message, session *session, reply bayeux.Reply) (_ bayeux.Reply, ok bool) {
	m.Reply = &reply
	for _, list := range []*callbackList[Extension]{&s.extensions, session.extensions()} {
		for _, e := range list.all() {
			if e.call.Incoming == nil {
				continue
			}
			pass := false
			sound := s.callSafely("an extension", func() { pass = e.call.Incoming(m) })
			switch {
			case !sound:
				return reply.Fail(bayeux.ErrorInternal), false
			case pass:
			case reply.Error == "" && !reply.Successful:
				return reply.Fail(bayeux.ErrorMessageDeleted), false
			default:
				return reply, false
			}
		}
	}
	return reply, true
}

// runReplyExtensions passes a reply to the extensions and reports whether to send it. m is nil if there
// were no extensions when the message arrived.
func (s *Server) runReplyExtensions(m *Message, session *session, original bayeux.Reply) (bayeux.Reply, bool) {
	if m == nil {
		return original, true
	}
	reply := original // Only this copy escapes to the heap.
	m.Reply = &reply
	for _, list := range []*callbackList[Extension]{&s.extensions, session.extensions()} {
		for _, e := range slices.Backward(list.all()) {
			if e.call.Reply == nil {
				continue
			}
			pass := true
			s.callSafely("an extension", func() { pass = e.call.Reply(m) })
			if !pass {
				return reply, false
			}
		}
	}
	return reply, true
}

// runOutgoingExtensions shows a message to extensions before it is delivered.
func (s *Server) runOutgoingExtensions(extensions *callbackList[Extension], to *Session, m *Message) bool {
	for _, e := range slices.Backward(extensions.all()) {
		if e.call.Outgoing == nil {
			continue
		}
		pass := true
		s.callSafely("an extension", func() { pass = e.call.Outgoing(to, m) })
		if !pass {
			return false
		}
	}
	return true
}

// An extension of a session is code, and cannot travel in a move. So it is either added again at the new comet, or it
// prevents the move.
//
// The security policy and the session listeners see a session again when it arrives, so the extensions that they add at a
// handshake are repeatable. They may decide otherwise at the new comet, which lacks the handshake's ext and headers. The
// offer therefore says how many extensions the session has, and the new comet refuses a session that ends up with fewer.

// runRepeatableSetup calls setUp, whose counterpart runs at each comet that the session moves to, and notes the extensions
// that it adds.
func (s *session) runRepeatableSetup(setUp func()) {
	before := s.extensions().all()
	setUp()
	for _, e := range s.extensions().all() {
		if !slices.Contains(before, e) {
			x := s.ensureExtras()
			x.mu.Lock()
			x.repeatable = append(x.repeatable, e)
			x.mu.Unlock()
		}
	}
}

// hasImmovableExtension reports whether an extension of the session prevents a move. An Outgoing function always does,
// because its messages are queued after the fan-out, and so could cross the marks.
func (s *session) hasImmovableExtension() bool {
	x := s.extras.Load()
	if x == nil {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.ContainsFunc(x.extensions.all(), func(e *callbackEntry[Extension]) bool {
		return e.call.Outgoing != nil || !slices.Contains(x.repeatable, e)
	})
}

func (s *session) numExtensions() int { return len(s.extensions().all()) }
