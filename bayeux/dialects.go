package bayeux

import (
	"regexp"
	"slices"
	"strings"
)

var (
	blankSegment    = regexp.MustCompile(`/ +/`)
	variableSegment = regexp.MustCompile(`/\{\w+\}/`)
)

// CometDTakes reports whether CometD's Java library reads a valid, clean name as it is meant. It trims a final blank, which
// gives another channel, and throws on a segment of blanks and on a pattern with a {variable}.
func CometDTakes(name string) bool {
	return !strings.HasSuffix(name, " ") &&
		!(strings.Contains(name, " /") && blankSegment.MatchString(name)) &&
		!(IsWild(name) && variableSegment.MatchString(name))
}

// IsFaye reports whether a handshake comes from Faye's client, which offers connection types that no other has.
func IsFaye(handshake *Message) bool {
	types, _ := handshake.SupportedConnectionTypes.Strings()
	return slices.Contains(types, "in-process") || slices.Contains(types, "eventsource")
}

// FayeTakes reports whether Faye's client can take a message on a valid, clean channel. It throws on the characters that
// CometD has added to Bayeux's grammar.
func FayeTakes(channel string) bool { return !strings.ContainsAny(channel, " #*+.{}") }
