package resume

import (
	"strconv"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// defaultLimit is the size of a page for a request that names none.
const defaultLimit = 100

// HistoryRequest is what a /meta/history asks for: at most Limit messages below the position Before, or the newest if that is 0.
type HistoryRequest struct {
	Before uint64
	Limit  int
}

// ParseHistoryRequest reads the value of [HistoryExt], which may be absent. It lowers the limit to [MaxLast], and
// returns false unless both fields are absent, null, or whole numbers from 1 and below 2^53.
func ParseHistoryRequest(text bayeux.RawJSON) (r HistoryRequest, ok bool) {
	r.Limit, ok = defaultLimit, text == "" || text == "null" || text[0] == '{'
	text.Members(func(key string, value bayeux.RawJSON) {
		n := parseNumber(value)
		switch {
		case value == "null":
		case key == "before":
			r.Before, ok = n, ok && n > 0
		case key == "limit":
			r.Limit, ok = int(min(n, MaxLast)), ok && n > 0
		}
	})
	return r, ok
}

// HistoryPage builds the value of [HistoryExt] in a reply. The zero value is an empty page at the start of what is kept.
type HistoryPage struct {
	// Before is what to ask for next, or 0 if nothing earlier is kept.
	Before uint64
	// Gap is set if messages may be missing from the page, or after it.
	Gap      Reason
	messages []byte
}

// Add adds a message, which is newer than those before it. The user may be empty.
func (p *HistoryPage) Add(channel string, data bayeux.RawJSON, position uint64, user string) {
	p.AddWithTime(channel, data, position, user, time.Time{})
}

// AddWithTime is [HistoryPage.Add] with the time at which the message was stored. A zero time is left out.
func (p *HistoryPage) AddWithTime(channel string, data bayeux.RawJSON, position uint64, user string, stored time.Time) {
	b := p.messages
	if len(b) > 0 {
		b = append(b, ',')
	}
	if data == "" {
		data = "null"
	}
	b = append(append(b, `{"channel":`...), bayeux.String(channel)...)
	b = append(append(b, `,"data":`...), data...)
	b = strconv.AppendUint(append(b, `,"position":`...), position, 10)
	if !stored.IsZero() {
		b = append(stored.UTC().AppendFormat(append(b, `,"time":"`...), time.RFC3339Nano), '"')
	}
	if user != "" {
		b = append(append(b, `,"user":`...), bayeux.String(user)...)
	}
	p.messages = append(b, '}')
}

// JSON returns the object.
func (p *HistoryPage) JSON() bayeux.RawJSON {
	b := append(append([]byte(`{"messages":[`), p.messages...), ']')
	if p.Before > 0 {
		b = strconv.AppendUint(append(b, `,"before":`...), p.Before, 10)
	}
	if p.Gap != "" {
		b = append(append(b, `,"gap":`...), bayeux.String(string(p.Gap))...)
	}
	return bayeux.RawJSON(append(b, '}'))
}
