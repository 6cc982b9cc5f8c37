// Package scanner extracts from Bayeux messages the facts that decide a request's route and whether it
// may be held. It works on parsed messages or, faster, on their text.
package scanner

import (
	"encoding/binary"
	"math/bits"
	"unicode/utf8"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Scan finds in the text of messages what FactsOf finds in them, without parsing them and several times as
// fast. It is ok only for everyday messages: an array of objects that bayeux.Parse takes, without a handshake
// and without anything that needs the parser to be certain, such as an escape in a name. FuzzScan compares the
// two.
func Scan(body []byte) (f Facts, ok bool) {
	tagged := false
	ok = Each(body, func(m Outline) bool {
		if string(m.Channel) == bayeux.MetaHandshake {
			return false
		}
		f.Connect = f.Connect || string(m.Channel) == bayeux.MetaConnect
		f.Subscribe = f.Subscribe || string(m.Channel) == bayeux.MetaSubscribe
		if len(m.ClientID) > 0 && !tagged {
			id := string(m.ClientID)
			_, tagged = sticky.ClientIDTag(id)
			if tagged || f.ClientID == "" {
				f.ClientID = id
			}
		}
		return true
	})
	if !ok {
		return Facts{}, false
	}
	return f, true
}

// Outline is what a message and its reply have in common, in the text of the message.
type Outline struct {
	Channel, ID, ClientID     []byte // a numeric id is given as its text
	Subscription, Advice, Ext []byte // as JSON
	Reply                     bool   // it has the field successful
	Successful                bool   // and that is true
	LooksLikeFaye             bool   // see the function
}

// OutlineOf outlines a message that was parsed.
func OutlineOf(m *bayeux.Message) Outline {
	return Outline{
		Channel: []byte(m.Channel), ID: []byte(m.ID), ClientID: []byte(m.ClientID), Subscription: []byte(m.Subscription), Reply: m.HasSuccessful,
		Advice: []byte(m.Advice), Ext: []byte(m.Ext), Successful: m.Successful, LooksLikeFaye: LooksLikeFaye(m),
	}
}

// Each calls f with the outline of each message in body, until f returns false. It accepts the same input
// as Scan, plus handshakes. If ok is false, f may already have seen some messages.
func Each(body []byte, f func(Outline) bool) (ok bool) {
	s := scanner{rest: body}
	s.skipSpace()
	if !s.consume('[') {
		return false
	}
	for {
		s.skipSpace()
		if !s.scanMessage() || !f(s.found) {
			return false
		}
		s.skipSpace()
		if s.consume(',') {
			continue
		}
		if !s.consume(']') {
			return false
		}
		s.skipSpace()
		return len(s.rest) == 0 && (!s.nonASCII || utf8.Valid(body))
	}
}

// scanner reads a text. Its methods return false where they are not certain; the text is given up then.
type scanner struct {
	rest     []byte
	nonASCII bool    // something is not ASCII
	found    Outline // of the message that was read last
}

func (s *scanner) skipSpace() {
	for len(s.rest) > 0 && s.rest[0] <= ' ' && (s.rest[0] == ' ' || s.rest[0] == '\t' || s.rest[0] == '\n' || s.rest[0] == '\r') {
		s.rest = s.rest[1:]
	}
}

func (s *scanner) consume(c byte) bool {
	if len(s.rest) == 0 || s.rest[0] != c {
		return false
	}
	s.rest = s.rest[1:]
	return true
}

// field is a field that may appear only once in a message (see bayeux.Parse), as a bit.
type field uint16

const (
	channelField field = 1 << iota
	clientIDField
	idField
	dataField
	extField
	adviceField
	connectionTypeField
	subscriptionField
	successfulField
	errorField
	connectionTypesField
)

// fieldOf returns the field with this name, or 0.
func fieldOf(name []byte) field {
	switch string(name) {
	case "channel":
		return channelField
	case "clientId":
		return clientIDField
	case "id":
		return idField
	case "data":
		return dataField
	case "ext":
		return extField
	case "advice":
		return adviceField
	case "connectionType":
		return connectionTypeField
	case "subscription":
		return subscriptionField
	case "successful":
		return successfulField
	case "error":
		return errorField
	case "supportedConnectionTypes":
		return connectionTypesField
	}
	return 0
}

// scanMessage reads one message.
func (s *scanner) scanMessage() (ok bool) {
	s.found = Outline{}
	if !s.consume('{') {
		return false
	}
	var seen field
	var order fieldOrder
	for s.skipSpace(); ; s.skipSpace() {
		name, plain := s.readUnescapedString()
		if !plain {
			return false
		}
		s.skipSpace()
		if !s.consume(':') {
			return false
		}
		s.skipSpace()
		field := fieldOf(name)
		if seen&field != 0 {
			return false
		}
		seen |= field
		order.add(field)
		value := s.rest
		switch field {
		case channelField:
			s.found.Channel, ok = s.readUnescapedString()
		case clientIDField:
			s.found.ClientID, ok = s.readUnescapedString()
		case idField:
			s.found.ID, ok = s.readUnescapedString()
			if !ok {
				s.rest = value
				ok = len(value) > 0 && value[0] != '"' && s.skipNumber()
				s.found.ID = value[:len(value)-len(s.rest)]
			}
		default:
			ok = s.skipValue(maxDepth)
		}
		if !ok {
			return false
		}
		value = value[:len(value)-len(s.rest)]
		switch field {
		case subscriptionField:
			s.found.Subscription = value
		case adviceField:
			s.found.Advice = value
		case extField:
			s.found.Ext = value
		case successfulField:
			s.found.Reply, s.found.Successful = true, string(value) == "true"
		}
		s.skipSpace()
		if !s.consume(',') {
			s.found.LooksLikeFaye = order.looksLikeFaye()
			return s.consume('}')
		}
	}
}

// maxDepth is how deeply values may be nested.
const maxDepth = 32

// readUnescapedString reads a string of ASCII without escapes.
func (s *scanner) readUnescapedString() ([]byte, bool) {
	if !s.consume('"') {
		return nil, false
	}
	n := unescapedPrefixLen(s.rest)
	text := s.rest[:n]
	s.rest = s.rest[n:]
	return text, s.consume('"')
}

// unescapedPrefixLen returns how many bytes p has before its first quote, backslash, control character or non-ASCII byte.
func unescapedPrefixLen(p []byte) (n int) {
	const ones = 0x0101010101010101
	for ; len(p)-n >= 8; n += 8 {
		// Each term sets the top bit of the bytes that it looks for. A borrow affects only bytes after the first of them.
		w := binary.LittleEndian.Uint64(p[n:])
		if found := (w | (w - ' '*ones) | ((w ^ '"'*ones) - ones) | ((w ^ '\\'*ones) - ones)) & (0x80 * ones); found != 0 {
			return n + bits.TrailingZeros64(found)/8
		}
	}
	for n < len(p) && p[n] >= ' ' && p[n] < utf8.RuneSelf && p[n] != '"' && p[n] != '\\' {
		n++
	}
	return n
}

// skipValue skips a value.
func (s *scanner) skipValue(depth int) bool {
	if len(s.rest) == 0 || depth == 0 {
		return false
	}
	switch c := s.rest[0]; c {
	case '"':
		return s.skipString()
	case '{', '[':
		s.rest = s.rest[1:]
		return s.skipNested(c, depth-1)
	case 't':
		return s.skipWord("true")
	case 'f':
		return s.skipWord("false")
	case 'n':
		return s.skipWord("null")
	}
	return s.skipNumber()
}

func (s *scanner) skipWord(w string) bool {
	if len(s.rest) < len(w) || string(s.rest[:len(w)]) != w {
		return false
	}
	s.rest = s.rest[len(w):]
	return true
}

// skipString skips a string.
func (s *scanner) skipString() bool {
	p := s.rest
	for i := 1 + unescapedPrefixLen(p[1:]); i < len(p); i += 1 + unescapedPrefixLen(p[i+1:]) {
		switch c := p[i]; {
		case c == '"':
			s.rest = p[i+1:]
			return true
		case c == '\\':
			i++
			if i == len(p) {
				return false
			}
			switch p[i] {
			case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
			default:
				return false
			}
		case c < ' ':
			return false
		case c >= utf8.RuneSelf:
			s.nonASCII = true
		}
	}
	return false
}

// skipNested skips the rest of an object or array.
func (s *scanner) skipNested(open byte, depth int) bool {
	end := byte(']')
	if open == '{' {
		end = '}'
	}
	s.skipSpace()
	if s.consume(end) {
		return true
	}
	for {
		s.skipSpace()
		if open == '{' {
			if len(s.rest) == 0 || s.rest[0] != '"' || !s.skipString() {
				return false
			}
			s.skipSpace()
			if !s.consume(':') {
				return false
			}
			s.skipSpace()
		}
		if !s.skipValue(depth) {
			return false
		}
		s.skipSpace()
		if !s.consume(',') {
			return s.consume(end)
		}
	}
}

// skipNumber skips a number.
func (s *scanner) skipNumber() bool {
	s.consume('-')
	switch {
	case s.consume('0'):
	case !s.skipDigits():
		return false
	}
	if s.consume('.') && !s.skipDigits() {
		return false
	}
	if s.consume('e') || s.consume('E') {
		if !s.consume('+') {
			s.consume('-')
		}
		return s.skipDigits()
	}
	return true
}

func (s *scanner) skipDigits() bool {
	n := 0
	for n < len(s.rest) && s.rest[n] >= '0' && s.rest[n] <= '9' {
		n++
	}
	s.rest = s.rest[n:]
	return n > 0
}
