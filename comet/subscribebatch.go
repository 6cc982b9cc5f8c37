package comet

import (
	"cmp"

	"github.com/halleycomet/halley/bayeux"
)

// maxPrepared is how many channels a [BatchPolicy] is shown at a time.
const maxPrepared = 1024

// arrayStep is how many of them come from one subscribe's array, where all after the first refusal are looked up in vain.
const arrayStep = 8

// BatchPolicy is a [SecurityPolicy] that is quicker if it looks up several subscribes together.
type BatchPolicy interface {
	SecurityPolicy
	// PrepareSubscribes is called before CanSubscribe if consecutive subscribes of one request name several channels; m is
	// the first. It decides nothing, and extensions may yet change the others. CanSubscribe finds the result in
	// [Message.Prepared]. Of an array it is shown the first channel, and then a few at a time until one is refused.
	PrepareSubscribes(s *Session, channels []string, m *Message) any
}

// Prepared returns what a [BatchPolicy] has prepared for this subscribe and its neighbours, or nil.
func (m *Message) Prepared() any { return m.prepared }

// prepareSubscribe is called before the i-th name of a subscribe is judged, and shows the policy those that come next.
func (x *exchange) prepareSubscribe(in *bayeux.Message, names []string, i int) {
	policy, ok := x.srv.policy.(BatchPolicy)
	if !ok || x.session.peer {
		return
	}
	switch m := x.messageFor(in); {
	case i == 0 && x.unprepared != nil:
		m.prepared = x.srv.prepareChannels(policy, x.firstNamesIn(x.unprepared), m)
		x.unprepared, x.prepared = nil, m.prepared
	case i == 0:
		m.prepared = x.prepared
	case i%arrayStep == 1:
		m.prepared = x.srv.prepareChannels(policy, names[i:min(i+arrayStep, len(names))], m)
	}
}

// firstNamesIn returns the first name in each of the subscribes at the start of messages.
func (x *exchange) firstNamesIn(messages []bayeux.Message) (first []string) {
	for i := 0; i < len(messages) && messages[i].Channel == bayeux.MetaSubscribe && messages[i].ClientID == x.session.id; i++ {
		if names, bad := subscriptions(&messages[i]); bad == "" {
			first = append(first, names[0])
		}
	}
	return first
}

// prepareChannels shows the policy the channels that it will be asked about for these names, if there are several.
func (s *Server) prepareChannels(policy BatchPolicy, names []string, m *Message) (prepared any) {
	var channels []string
	seen := map[string]bool{}
	for _, name := range names {
		name = cmp.Or(s.channels.sourceOf(name), name)
		if !seen[name] && len(channels) < maxPrepared && bayeux.KindOf(name) != bayeux.Meta && !protected(name) {
			seen[name], channels = true, append(channels, name)
		}
	}
	if len(channels) > 1 {
		s.callSafely("the security policy", func() { prepared = policy.PrepareSubscribes(m.From, channels, m) })
	}
	return prepared
}
