package scanner

import (
	"slices"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Facts are what the messages of a request say about its route, and about how long it may take.
type Facts struct {
	// ClientID is the first tagged clientId, or else the first clientId. CometD's server also finds a
	// request's session by its first message.
	ClientID  string
	Handshake bool // there is a /meta/handshake
	Faye      bool // and it comes from Faye's client
	Connect   bool // there is a /meta/connect
	Subscribe bool // there is a /meta/subscribe
}

// FactsOf returns the Facts of parsed messages.
func FactsOf(messages []bayeux.Message) (f Facts) {
	tagged := false
	for i := range messages {
		m := &messages[i]
		switch m.Channel {
		case bayeux.MetaHandshake:
			f.Handshake = true
			f.Faye = f.Faye || IsFaye(m)
			continue // it asks for a new session, whatever clientId it names
		case bayeux.MetaConnect:
			f.Connect = true
		case bayeux.MetaSubscribe:
			f.Subscribe = true
		}
		if m.ClientID == "" || tagged {
			continue
		}
		_, tagged = sticky.ClientIDTag(m.ClientID)
		if tagged || f.ClientID == "" {
			f.ClientID = m.ClientID
		}
	}
	return f
}

// IsFaye reports whether a handshake comes from Faye's client, which offers connection types that no other has.
func IsFaye(handshake *bayeux.Message) bool {
	types, _ := handshake.SupportedConnectionTypes.Strings()
	return slices.Contains(types, "in-process") || slices.Contains(types, "eventsource")
}

// LooksLikeFaye guesses from the field order whether a message comes from Faye's client: channel is first
// and id last, ignoring ext. That client resends unanswered messages but not refused ones, and forgets a
// channel whose subscribe is refused.
func LooksLikeFaye(m *bayeux.Message) bool {
	var order fieldOrder
	m.Raw.Members(func(key string, _ bayeux.RawJSON) { order.add(fieldOf([]byte(key))) })
	return order.looksLikeFaye()
}

// fieldOrder holds the first and the last field of a message, ignoring ext.
type fieldOrder struct {
	first, last field
	begun       bool
}

func (o *fieldOrder) add(f field) {
	if f == extField {
		return
	}
	if !o.begun {
		o.first, o.begun = f, true
	}
	o.last = f
}

func (o *fieldOrder) looksLikeFaye() bool { return o.first == channelField && o.last == idField }
