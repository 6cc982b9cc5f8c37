// Package reply makes the Bayeux replies that the balancer gives in place of a comet, and recognizes the few replies of
// comets on which the balancer acts. It has no state and does no I/O.
package reply

import (
	"slices"
	"time"

	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/balancer/internal/wssession"
	"github.com/halleycomet/halley/bayeux"
)

// adviceTimeout is the timeout in the balancer's advice. It is needed because CometD's JavaScript client
// falls back to its own defaults for omitted fields. The value is CometD's default; the client's next
// comet advises its own.
const adviceTimeout = 30 * time.Second

// Func makes the reply to one message.
type Func func(m *bayeux.Message) bayeux.Reply

// The balancer's own answers advise no interval: CometD's Java client ignores it, and others read it as
// seconds. To delay a client, the balancer holds its request instead (forward_wait.go). A session that may
// still be alive gets no advice at all, because its client would keep that advice until the comet sent a
// new one.

// SessionLost replies on behalf of a comet that is down, whose sessions are gone. Only /meta/connect gets
// advice; on other replies it would interfere.
//
// Faye's client forgets a channel when its subscribe is refused, so it is told that the subscribe
// succeeded. The reply to its connect then makes it start a new session, in which it subscribes again.
func SessionLost(m *bayeux.Message) bayeux.Reply {
	if m.Channel == bayeux.MetaSubscribe && scanner.LooksLikeFaye(m) {
		r := bayeux.ReplyTo(m)
		r.Successful = true
		return r
	}
	r := bayeux.ReplyTo(m).Fail(bayeux.ErrorSessionUnknown)
	if m.Channel == bayeux.MetaConnect {
		r.Advice = &bayeux.Advice{Reconnect: bayeux.ReconnectHandshake, Timeout: adviceTimeout}
	}
	return r
}

// Refusal returns a Func for messages that no comet accepted, or whose outcome is unknown.
func Refusal(err bayeux.Error) Func {
	return func(m *bayeux.Message) bayeux.Reply {
		r := bayeux.ReplyTo(m).Fail(err)
		if m.Channel == bayeux.MetaHandshake {
			r.Advice = &bayeux.Advice{Reconnect: bayeux.ReconnectHandshake, Timeout: adviceTimeout}
			if scanner.IsFaye(m) {
				// Faye's client retries by itself after a pause. If advised to handshake, it skips the
				// pause and loses the application's first subscription.
				r.Advice.Reconnect = bayeux.ReconnectRetry
			}
		}
		return r
	}
}

// TryAgain replies to a message that no comet has read, although its session may be alive. It is for Halley's comets only,
// which replace the advice with their next reply.
func TryAgain(m *bayeux.Message) bayeux.Reply {
	r := Refusal(bayeux.ErrorNoComet)(m)
	if m.Channel == bayeux.MetaConnect {
		r.Advice = &bayeux.Advice{Reconnect: bayeux.ReconnectRetry, Timeout: adviceTimeout}
	}
	return r
}

// Reconnect replies to a held poll that is released because the balancer is stopping. The session is still
// alive, and the client should poll again through any balancer. The outcome of other messages in the
// batch is unknown.
//
// The reply has no advice, because the client would keep it: CometD's servers send advice only when it
// changes.
func Reconnect(m *bayeux.Message) bayeux.Reply {
	r := bayeux.ReplyTo(m)
	if m.Channel != bayeux.MetaConnect {
		return r.Fail(bayeux.ErrorCometLost)
	}
	r.Successful = true
	return r
}

// LostUnread replies to a message that no comet has read, since its session is lost.
func LostUnread(m *bayeux.Message) bayeux.Reply {
	if m.Channel == bayeux.MetaHandshake {
		return Refusal(bayeux.ErrorNoComet)(m)
	}
	return SessionLost(m)
}

// LostUnanswered replies to a message that a comet has taken, and not answered.
func LostUnanswered(m *bayeux.Message) bayeux.Reply {
	if bayeux.KindOf(m.Channel) == bayeux.Meta {
		return LostUnread(m)
	}
	return bayeux.ReplyTo(m).Fail(bayeux.ErrorCometLost)
}

// ReconnectElsewhere is LostUnanswered for a session that other servers share. The client's next connect takes it to
// one of them.
func ReconnectElsewhere(m *bayeux.Message) bayeux.Reply {
	if m.Channel == bayeux.MetaConnect {
		return Reconnect(m)
	}
	return LostUnanswered(m)
}

// ToAll is the array of replies to messages. Like CometD's servers it
// puts the reply to /meta/connect last.
func ToAll(messages []bayeux.Message, replyTo Func) []byte {
	dst := []byte{'['}
	first := true
	for _, connects := range []bool{false, true} {
		for i := range messages {
			if (messages[i].Channel == bayeux.MetaConnect) != connects {
				continue
			}
			if !first {
				dst = append(dst, ',')
			}
			first = false
			r := replyTo(&messages[i])
			dst = r.AppendJSON(dst)
		}
	}
	return append(dst, ']')
}

// RefuseLate refuses messages that a client sends after the comet's side of its WebSocket was told to
// close. No comet got them, so they are safe to resend. Messages that the client repeats by itself once
// the WebSocket closes get no reply.
//
// Clients do not repeat a subscribe within a session, so a refused one ends the session: the held connect is told to
// handshake. dlg knows that connect, and may be nil.
func RefuseLate(text []byte, dlg *wssession.Dialogue) []byte {
	messages, err := bayeux.Parse(text)
	if err != nil {
		return nil
	}
	messages = slices.DeleteFunc(messages, func(m bayeux.Message) bool {
		return m.Channel == bayeux.MetaHandshake || m.Channel == bayeux.MetaConnect || scanner.LooksLikeFaye(&m)
	})
	if len(messages) == 0 {
		return nil
	}
	if dlg != nil && HasChannel(messages, bayeux.MetaSubscribe) {
		if id := dlg.TakeConnect(); id != "" {
			messages = append(messages, bayeux.Message{Channel: bayeux.MetaConnect, ID: id, HasID: true})
		}
	}
	return ToAll(messages, func(m *bayeux.Message) bayeux.Reply {
		if m.Channel == bayeux.MetaConnect {
			return SessionLost(m)
		}
		return Refusal(bayeux.ErrorNoComet)(m)
	})
}

// AppendMessages appends messages as they came, in an array.
func AppendMessages(dst []byte, messages []bayeux.Message) []byte {
	dst = append(dst, '[')
	for i := range messages {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, messages[i].Raw...)
	}
	return append(dst, ']')
}
