package resume

import (
	"slices"
	"strconv"

	"github.com/halleycomet/halley/bayeux"
)

const (
	// Ext is the extension's key in ext.
	Ext = "halley.resume"
	// SerialExt is the key in a subscribe's ext that numbers its cursor.
	SerialExt = "halley.serial"
	// HistoryExt is the key in the ext of /meta/history and its reply.
	HistoryExt = "halley.history"
	// MaxLast is the most messages that a subscribe begins with, and that a page of history has.
	MaxLast = 1000
	// GapChannel is the channel of the messages that carry nothing but a gap.
	GapChannel = "/service/resume"
)

// Reason says why messages may be missing.
type Reason string

// The reasons for a gap.
const (
	Expired    Reason = "expired"     // the position is older than what is kept, or from an earlier store
	Unknown    Reason = "unknown"     // the store never issued the position, or has not found where to begin
	NotDurable Reason = "not_durable" // the channel was not durable all the time, or is not on this server or the previous one
	TooLarge   Reason = "too_large"   // a message is larger than the client accepts
)

// Mark is what one side tells the other about a subscription.
type Mark struct {
	// Position is a place in the log that all durable channels share.
	Position uint64
	// Gap is set if messages before Position may be missing. After is then the position that could not be continued.
	Gap   Reason
	After uint64
	// Seconds, in a subscribe, asks for the messages of so many seconds instead of those after a position.
	Seconds uint64
	// Last, in a subscribe without a position or seconds, asks for so many of the newest messages.
	Last uint64
	// Serial repeats the number that the client has given its subscribe in [SerialExt], if any. It shows which subscribe the mark belongs to.
	Serial uint64
}

// SerialOf returns the serial of a subscribe, or 0.
func SerialOf(subscribe *bayeux.Message) uint64 { return parseNumber(subscribe.ExtField(SerialExt)) }

func parseNumber(text bayeux.RawJSON) uint64 {
	n, err := strconv.ParseUint(string(text), 10, 53)
	if err != nil {
		return 0
	}
	return n
}

// ParseMark reads a mark. A number that is not a whole one below 2^53 is read as 0, which no store issues.
func ParseMark(text bayeux.RawJSON) (m Mark) {
	text.Members(func(key string, value bayeux.RawJSON) {
		n := parseNumber(value)
		switch key {
		case "position":
			m.Position = n
		case "after":
			m.After = n
		case "seconds":
			m.Seconds = n
		case "last":
			m.Last = n
		case "serial":
			m.Serial = n
		case "gap":
			m.Gap = Reason(value.Text())
		}
	})
	return m
}

// Marks builds the extension's value. The zero value is empty.
type Marks struct{ members []byte }

// Add adds the mark of a subscription.
func (ms *Marks) Add(subscription string, m Mark) {
	const usualMark = 64 // bytes
	b := slices.Grow(ms.members, len(subscription)+usualMark)
	if len(b) > 0 {
		b = append(b, ',')
	}
	b = append(b, bayeux.String(subscription)...)
	switch {
	case m.Seconds > 0:
		b = strconv.AppendUint(append(b, `:{"seconds":`...), m.Seconds, 10)
	case m.Last > 0 && m.Position == 0:
		b = strconv.AppendUint(append(b, `:{"last":`...), m.Last, 10)
	default:
		b = strconv.AppendUint(append(b, `:{"position":`...), m.Position, 10)
	}
	if m.Serial > 0 {
		b = strconv.AppendUint(append(b, `,"serial":`...), m.Serial, 10)
	}
	if m.Gap != "" {
		b = append(append(b, `,"gap":`...), bayeux.String(string(m.Gap))...)
		b = strconv.AppendUint(append(b, `,"after":`...), m.After, 10)
	}
	ms.members = append(b, '}')
}

// Empty reports whether nothing was added.
func (ms *Marks) Empty() bool { return len(ms.members) == 0 }

// JSON returns the object.
func (ms *Marks) JSON() bayeux.RawJSON { return bayeux.RawJSON("{" + string(ms.members) + "}") }

// Position returns the position that a message carries, or 0. It is the same for all subscribers. On a channel that the
// server has not called durable, it may be a publisher's invention.
func Position(m *bayeux.Message) (position uint64) {
	m.ExtField(Ext).Members(func(_ string, mark bayeux.RawJSON) { position = ParseMark(mark).Position })
	return position
}
