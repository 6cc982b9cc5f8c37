package resume

import (
	"slices"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// Gap tells an application that it may have missed messages of a subscription. The subscription goes on.
type Gap struct {
	Subscription string
	Reason       Reason
}

// Tracker is the client's side of the extension. The zero value is ready. It has no lock, and lives across sessions.
type Tracker struct {
	places map[string]*place
	plain  map[string]bool // the subscriptions that a server has accepted without a mark, until one comes
	past   []seenRange     // what no place remembers, for as long as another subscription may bring it again
	due    []*place        // for which a mark has come since a connect named them, in the order of their turns
	named  []*place        // by the last connect, until one is answered
}

// connectRoom is about how many bytes positions take in a connect: a quarter of what a comet accepts by default.
const connectRoom = 16 << 10

// seenRange says that the client has had the messages of a channel or pattern after start, up to position.
type seenRange struct {
	name            string
	start, position uint64
}

func (s seenRange) contains(channel string, position uint64) bool {
	return s.start < position && position <= s.position && bayeux.Covers(s.name, channel)
}

// place is how far a subscription has come.
type place struct {
	seenRange
	known bool      // a server has called it durable, or the application gave a position
	due   bool      // it is in Tracker.due
	since time.Time // where to begin while there is no position; zero: now
}

func (t *Tracker) replacePlace(subscription string, p *place) {
	if t.places == nil {
		t.places, t.plain = map[string]*place{}, map[string]bool{}
	}
	t.forgetPlace(subscription)
	p.name, t.places[subscription] = subscription, p
}

// SetPosition makes the next subscribe continue after a position, such as one that the application has saved.
func (t *Tracker) SetPosition(subscription string, position uint64) {
	t.SetPlace(subscription, Place{position, position})
}

// Place says that a subscription has had its messages after Start, up to Position.
type Place struct{ Start, Position uint64 }

// SetPlace is SetPosition for a place that [Tracker.Place] has returned. Overlapping subscriptions do not bring again
// what this one has had.
func (t *Tracker) SetPlace(subscription string, p Place) {
	t.replacePlace(subscription, &place{seenRange: seenRange{start: p.Start, position: p.Position}, known: true})
}

// SetSince makes the next subscribe begin at a time in the past.
func (t *Tracker) SetSince(subscription string, since time.Time) {
	t.replacePlace(subscription, &place{since: since})
}

// Position returns how far a subscription has come, or 0.
func (t *Tracker) Position(subscription string) uint64 { return t.Place(subscription).Position }

// Place returns what a subscription has had. It is zero if the subscription has no position.
func (t *Tracker) Place(subscription string) Place {
	if p := t.places[subscription]; p != nil {
		return Place{p.start, p.position}
	}
	return Place{}
}

// Subscribe returns the extension's value for a subscribe.
func (t *Tracker) Subscribe(subscriptions ...string) bayeux.RawJSON {
	var marks Marks
	for _, name := range subscriptions {
		switch p := t.places[name]; {
		case p == nil:
			t.replacePlace(name, &place{})
		case p.position == 0 && !p.since.IsZero():
			marks.Add(name, Mark{Seconds: uint64(max(0, time.Since(p.since)/time.Second)) + 1})
		case p.known:
			marks.Add(name, Mark{Position: p.position})
		}
	}
	return marks.JSON()
}

// Unsubscribe forgets the position of a subscription.
func (t *Tracker) Unsubscribe(subscription string) {
	delete(t.plain, subscription)
	t.forgetPlace(subscription)
}

func (t *Tracker) forgetPlace(subscription string) {
	if p := t.places[subscription]; p != nil {
		delete(t.places, subscription)
		t.rememberRange(p.seenRange)
	}
}

// Connect returns the extension's value for a connect. It is empty if there is nothing to say. Positions that find no
// room come first in the next one.
func (t *Tracker) Connect() bayeux.RawJSON {
	t.past = slices.DeleteFunc(t.past, func(s seenRange) bool { return !t.anyOverlappingBehind(s.name, s.position) })
	var marks Marks
	t.due, t.named = append(slices.DeleteFunc(t.named, func(p *place) bool { return p.due }), t.due...), nil
	for _, p := range t.due {
		p.due = true
	}
	for ; len(t.due) > 0 && len(marks.members) < connectRoom; t.due = t.due[1:] {
		p := t.due[0]
		p.due = false
		if p.position > 0 && t.places[p.name] == p {
			marks.Add(p.name, Mark{Position: p.position})
			t.named = append(t.named, p)
		}
	}
	if marks.Empty() {
		return ""
	}
	return marks.JSON()
}

// anyOverlappingBehind reports whether a subscription that shares channels with name has yet to reach a position.
func (t *Tracker) anyOverlappingBehind(name string, position uint64) bool {
	for _, p := range t.places {
		if p.position < position && (bayeux.Covers(p.name, name) || bayeux.Covers(name, p.name)) {
			return true
		}
	}
	return false
}

// rememberRange keeps a stretch, if its messages may come again.
func (t *Tracker) rememberRange(s seenRange) {
	if s.start < s.position && t.anyOverlappingBehind(s.name, s.position) {
		t.past = append(t.past, s)
	}
}

// restartAt makes a subscription go on from a position, without having had what lies before it.
func (t *Tracker) restartAt(p *place, position uint64) {
	old := p.seenRange
	p.start, p.position, p.known = position, position, true
	if position < old.position {
		t.past = nil // the store was restored, and will use these positions again
	} else {
		t.rememberRange(old)
	}
}

// Receive is given all messages and replies, in the order in which they arrive. It reports whether the client should go
// on with m: not if it has had it before, nor if m only carries a gap. The application is to be told of the gaps first.
func (t *Tracker) Receive(m *bayeux.Message) (pass bool, gaps []Gap) {
	marks := m.ExtField(Ext)
	if m.Channel == bayeux.MetaSubscribe && m.Successful {
		gaps = t.forgetNonDurable(m.Subscription, marks)
	}
	if m.Channel == bayeux.MetaConnect && m.Successful {
		t.named = nil
	}
	pass = m.Channel != GapChannel || marks == ""
	marks.Members(func(name string, text bayeux.RawJSON) {
		mark, p := ParseMark(text), t.places[name]
		if p != nil && !p.due { // also if the message came before: then the comet does not know that
			p.due, t.due = true, append(t.due, p)
		}
		if p != nil && t.plain[name] {
			delete(t.plain, name)
			// Without a start, the client could not ask for what was published between the two servers.
			if hadNoStart := !p.known && p.since.IsZero(); hadNoStart && mark.Gap == "" {
				gaps = append(gaps, Gap{name, NotDurable})
			}
		}
		switch {
		case mark.Gap != "":
			if p != nil && (p.position < mark.Position || p.position == mark.After) {
				t.restartAt(p, mark.Position)
				gaps = append(gaps, Gap{name, mark.Gap})
			}
		case bayeux.KindOf(m.Channel) == bayeux.Broadcast && mark.Position > 0:
			pass = t.recordMessage(p, bayeux.CleanChannel(m.Channel), mark.Position) && pass
		case p == nil:
		case p.position == 0, m.Channel == bayeux.MetaSubscribe && p.position < mark.Position:
			t.restartAt(p, mark.Position)
		default:
			p.position = max(p.position, mark.Position)
		}
	})
	return pass, gaps
}

// forgetNonDurable handles the subscriptions that a server has accepted without calling them durable.
func (t *Tracker) forgetNonDurable(subscriptions, marks bayeux.RawJSON) (gaps []Gap) {
	names, _ := subscriptions.Strings()
	for _, name := range names {
		name = bayeux.CleanChannel(name)
		if p := t.places[name]; p != nil && marks.Field(name) == "" {
			delete(t.places, name)
			t.plain[name] = true
			if p.known || !p.since.IsZero() {
				gaps = append(gaps, Gap{name, NotDurable})
			}
		}
	}
	return gaps
}

// recordMessage notes a message that names the subscription p, and reports whether it is new. One that was on its way during an
// unsubscribe names a subscription that has ended or begun anew, and the comet does not send it again for the others.
func (t *Tracker) recordMessage(p *place, channel string, position uint64) (isNew bool) {
	isNew = (p == nil || p.position < position || t.anyOverlappingBehind(channel, position)) && !t.isDuplicate(channel, position)
	if p != nil {
		if p.position == 0 {
			p.start = position - 1
		}
		p.position, p.known = max(p.position, position), true
	}
	if isNew && (p == nil || position <= p.start) {
		t.rememberRange(seenRange{channel, position - 1, position})
	}
	return isNew
}

// isDuplicate reports whether any subscription has brought this message already.
func (t *Tracker) isDuplicate(channel string, position uint64) bool {
	for _, p := range t.places {
		if p.contains(channel, position) {
			return true
		}
	}
	return slices.ContainsFunc(t.past, func(s seenRange) bool { return s.contains(channel, position) })
}
