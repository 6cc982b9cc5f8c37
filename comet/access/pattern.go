package access

import (
	"regexp"
	"slices"
	"strings"

	"github.com/halleycomet/halley/bayeux"
)

// segment is one of a rule's pattern: a name, * or **, or what a claim says.
type segment struct {
	text  string
	claim string // instead of text
	hex   bool   // the claim is encoded; see hexSuffix
}

// segmentText matches a segment with its slash. A claim's name may have slashes: Auth0 wants URLs as names.
var segmentText = regexp.MustCompile(`/(?:\{[^{}]*\})?[^/]*`)

// split takes a pattern apart.
func split(pattern string) []segment {
	var segments []segment
	for _, text := range segmentText.FindAllString("/"+strings.TrimPrefix(bayeux.CleanChannel(pattern), "/"), -1) {
		text = text[1:]
		if name, ok := template(text); ok {
			segments = append(segments, parsePlaceholder(name))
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
// that the shape matches, but a claim used in the pattern is absent or has a different value. A list that is
// used twice stands for the same item both times.
func covers(pattern []segment, channel string, claims Claims) (covered, missing bool) {
	rest := strings.TrimPrefix(bayeux.CleanChannel(channel), "/")
	texts := make([]string, 0, 8) // the channel's segments so far
	for i, s := range pattern {
		last := i == len(pattern)-1
		if last && s.text == "**" {
			return true, missing
		}
		text, tail, more := strings.Cut(rest, "/")
		texts = append(texts, text)
		switch {
		case last == more: // one of them ends here, the other does not
			return false, false
		case s.claim != "":
			missing = missing || !s.matches(claims, text) || !repeatsItem(pattern[:i+1], texts)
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

// repeatsItem reports whether the last placeholder of a pattern stands for the same value as the first with its claim.
func repeatsItem(pattern []segment, texts []string) bool {
	last := len(pattern) - 1
	first := slices.IndexFunc(pattern, func(s segment) bool { return s.claim == pattern[last].claim })
	if pattern[first].hex == pattern[last].hex {
		return texts[first] == texts[last]
	}
	return pattern[last].expand(texts[first]) == pattern[first].expand(texts[last]) // encodes the one that is plain
}
