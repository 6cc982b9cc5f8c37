package comet

import (
	"cmp"

	"github.com/halleycomet/halley/bayeux"
)

// maxPrepared is how many channels a [BatchPolicy] is shown at a time.
const maxPrepared = 1024

// BatchPolicy is a [SecurityPolicy] that is quicker if it looks up several subscribes together.
type BatchPolicy interface {
	SecurityPolicy
	// PrepareSubscribes is called before CanSubscribe if consecutive subscribes of one request name several channels; m is
	// the first. It decides nothing, and extensions may yet change the others. CanSubscribe finds the result in
	// [Message.Prepared].
	PrepareSubscribes(s *Session, channels []string, m *Message) any
}

// Prepared returns what a [BatchPolicy] has prepared for this subscribe and its neighbours, or nil.
func (m *Message) Prepared() any { return m.prepared }

// prepareSubscribes is called for each subscribe, and shows the policy its run if that is new.
func (x *exchange) prepareSubscribes(in *bayeux.Message) {
	policy, ok := x.srv.policy.(BatchPolicy)
	if !ok || x.session.peer {
		return
	}
	m := x.messageFor(in)
	if channels := x.subscribedIn(x.unprepared); len(channels) > 1 {
		x.srv.callSafely("the security policy", func() { x.prepared = policy.PrepareSubscribes(m.From, channels, m) })
	}
	x.unprepared, m.prepared = nil, x.prepared
}

// subscribedIn returns the channels that the policy will be asked about for the subscribes at the start of messages.
func (x *exchange) subscribedIn(messages []bayeux.Message) (channels []string) {
	seen := map[string]bool{}
	for i := 0; i < len(messages) && messages[i].Channel == bayeux.MetaSubscribe && messages[i].ClientID == x.session.id; i++ {
		names, _ := subscriptions(&messages[i])
		for _, name := range names {
			name = cmp.Or(x.srv.channels.sourceOf(name), name)
			if !seen[name] && len(channels) < maxPrepared && bayeux.KindOf(name) != bayeux.Meta && !protected(name) {
				seen[name], channels = true, append(channels, name)
			}
		}
	}
	return channels
}
