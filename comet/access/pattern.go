package access

import (
	"strings"

	"github.com/halleycomet/halley/bayeux"
)

// segment is one of a rule's pattern: a name, * or **, or what a claim says.
type segment struct {
	text  string
	claim string // instead of text
}

// split takes a pattern apart.
func split(pattern string) []segment {
	var segments []segment
	for text := range strings.SplitSeq(strings.TrimPrefix(bayeux.CleanChannel(pattern), "/"), "/") {
		if name, ok := template(text); ok {
			segments = append(segments, segment{claim: name})
			continue
		}
		segments = append(segments, segment{text: text})
	}
	return segments
}

func template(text string) (claim string, ok bool) {
	inner, opened := strings.CutPrefix(text, "{")
	inner, closed := strings.CutSuffix(inner, "}")
	return inner, opened && closed
}

// checkPattern says what is wrong with a pattern, or nothing.
func checkPattern(pattern string) string {
	stand := make([]string, 0, 8)
	for _, s := range split(pattern) {
		switch {
		case s.claim == "" && s.text == "{}":
			return "has no claim name between the braces"
		case s.claim != "":
			stand = append(stand, "x")
		case strings.ContainsAny(s.text, "{}"):
			return "may have braces only around a whole segment, as in /user/{sub}"
		default:
			stand = append(stand, s.text)
		}
	}
	switch plain := "/" + strings.Join(stand, "/"); {
	case !strings.HasPrefix(pattern, "/") || !bayeux.ValidChannel(plain):
		return "is not a channel or pattern"
	case bayeux.KindOf(plain) == bayeux.Meta:
		return "is a meta channel, to which rules do not apply"
	}
	return ""
}

// covers reports whether a rule's pattern covers all of channel, which may itself be a pattern: /a/**
// covers /a/b, /a/* and /a/b/**, but not /a; /a/* covers /a/b and /a/*, but not /a/**. missing means
// that the shape matches, but a claim used in the pattern is absent or has a different value.
func covers(pattern []segment, channel string, claims Claims) (covered, missing bool) {
	rest := strings.TrimPrefix(bayeux.CleanChannel(channel), "/")
	for i, s := range pattern {
		last := i == len(pattern)-1
		if last && s.text == "**" {
			return true, missing
		}
		text, tail, more := strings.Cut(rest, "/")
		switch {
		case last == more: // one of them ends here, the other does not
			return false, false
		case s.claim != "":
			value, ok := claims.segment(s.claim)
			missing = missing || !ok || value != text
			if text == "*" || text == "**" {
				return false, false // a wildcard matches more than the claim's value
			}
		case s.text == "*" && text == "**":
			return false, false
		case s.text != "*" && s.text != text:
			return false, false
		}
		rest = tail
	}
	return true, missing
}

// segment returns a claim as a channel segment. The claim must be an integer, or a non-empty string
// without / or *.
func (c Claims) segment(name string) (string, bool) {
	value, ok := c.find(name)
	if !ok {
		return "", false
	}
	text, ok := textOf(value)
	if !ok || text == "" || strings.ContainsAny(text, "/*") {
		return "", false
	}
	return text, true
}
