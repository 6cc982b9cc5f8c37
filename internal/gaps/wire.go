package gaps

import (
	"encoding/json"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// Former describes the last session in which a link had subscribed.
type Former struct {
	// Session is the beginning of that session's clientId.
	Session string `json:"session"`
	// Marks are in ascending order.
	Marks []Mark `json:"marks"`
}

// Mark is a count and a stamp. A link that has received so many messages of a session lacks none that is older than the stamp.
type Mark [2]int64

// NewMark returns a mark.
func NewMark(count int64, at Stamp) Mark { return Mark{count, int64(at)} }

// missingFrom returns when the first message was made that a link with this count may lack.
func (f *Former) missingFrom(received int64) (from Stamp) {
	for _, mark := range f.Marks {
		if count, at := mark[0], Stamp(mark[1]); count <= received {
			from = at
		}
	}
	return from
}

// Preceding has, for each name in a link's subscribe, the last message that the subscription has not brought, or 0.
type Preceding struct {
	Now  Stamp   `json:"now"`
	Last []Stamp `json:"last"`
}

// LocalTime converts one of the stamps, given when the reply arrived. The time in transit can only make the result later.
func (p *Preceding) LocalTime(at Stamp, arrived time.Time) time.Time {
	return arrived.Add(-time.Duration(max(p.Now-at, 0)))
}

// Encode returns the value of [Ext].
func Encode[T Former | Preceding](value T) bayeux.RawJSON {
	text, _ := json.Marshal(value) // It has only numbers and a string.
	return bayeux.RawJSON(text)
}

// Decode reads the value of [Ext]. The result is empty if the value is missing or malformed.
func Decode[T Former | Preceding](text bayeux.RawJSON) (value T) {
	if text == "" || json.Unmarshal([]byte(text), &value) != nil {
		return *new(T)
	}
	return value
}
