package access

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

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

// splitPattern takes a pattern apart.
func splitPattern(pattern string) []segment {
	var segments []segment
	for _, text := range segmentText.FindAllString("/"+strings.TrimPrefix(bayeux.CleanChannel(pattern), "/"), -1) {
		text = text[1:]
		if name, ok := cutBraces(text); ok {
			segments = append(segments, parsePlaceholder(name))
			continue
		}
		segments = append(segments, segment{text: text})
	}
	return segments
}

func cutBraces(text string) (claim string, ok bool) {
	inner, opened := strings.CutPrefix(text, "{")
	inner, closed := strings.CutSuffix(inner, "}")
	return inner, opened && closed
}

// checkPattern says what is wrong with a pattern, or nothing.
func checkPattern(pattern string) string {
	stand := make([]string, 0, 8)
	for _, s := range splitPattern(pattern) {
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

// patternCovers reports whether a rule's pattern covers all of channel, which may itself be a pattern: /a/**
// covers /a/b, /a/* and /a/b/**, but not /a; /a/* covers /a/b and /a/*, but not /a/**. missing means
// that the shape matches, but a claim used in the pattern is absent or has a different value. A list that is
// used twice stands for the same item both times.
func patternCovers(pattern []segment, channel string, claims Claims) (covered, missing bool) {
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

// hexSuffix ends the name in a placeholder that stands for its claim's UTF-8 in lower-case hexadecimal. It encodes all
// names: if plain ones stayed as they are, one of them could be the encoding of another.
const hexSuffix = "|hex"

// parsePlaceholder reads what stands between the braces.
func parsePlaceholder(inner string) segment {
	if claim, ok := strings.CutSuffix(inner, hexSuffix); ok && claim != "" {
		return segment{claim: claim, hex: true}
	}
	return segment{claim: inner}
}

// values returns what a placeholder may stand for: its claim, or the items of that.
func (s segment) values(claims Claims) []any {
	value, _ := claims.find(s.claim)
	// Providers add audiences of their own to every token, and a list is no valid sub or iss.
	if list, ok := value.([]any); ok && s.claim != "aud" && s.claim != "sub" && s.claim != "iss" {
		return list
	}
	return []any{value}
}

// expand returns the text that a placeholder makes of a value, or nothing.
func (s segment) expand(value any) string {
	text, ok := textOf(value)
	switch {
	case !ok || strings.ContainsRune(text, utf8.RuneError): // decoding JSON turns different broken names into one
		return ""
	case s.hex:
		return hex.EncodeToString([]byte(text))
	case strings.ContainsAny(text, "/*"):
		return ""
	}
	return text
}

// matches reports whether a placeholder stands for this segment of a channel. The work is linear in the size of the token.
func (s segment) matches(claims Claims, text string) bool {
	return text != "" && slices.ContainsFunc(s.values(claims), func(value any) bool { return s.expand(value) == text })
}

// explainUnusableClaim says why a value of a placeholder's claim has no channel, or nothing. It does not quote the value.
func (s segment) explainUnusableClaim(claims Claims) string {
	fits := func(s segment, value any) bool { return bayeux.ValidChannel("/" + s.expand(value)) }
	for _, value := range s.values(claims) {
		switch {
		case value == nil || value == "" || fits(s, value):
		case fits(segment{hex: true}, value):
			return fmt.Sprintf("the claim %q has characters that a segment cannot have; use {%[1]s%s}", s.claim, hexSuffix)
		default:
			return fmt.Sprintf("the claim %q is too long, or neither valid text nor a whole number", s.claim)
		}
	}
	return ""
}

// explainUnusableClaim names the first rule that is for this client, but cannot put its claim into a channel.
func (r *Rules) explainUnusableClaim(claims Claims) string {
	first, hint := len(r.rules), ""
	for s, places := range r.placeholders {
		if s.explainUnusableClaim(claims) == "" {
			continue
		}
		if at := slices.IndexFunc(places, func(i int) bool { return allConditionsHold(r.rules[i].Claims, claims) }); at >= 0 {
			first = min(first, places[at])
		}
	}
	if first == len(r.rules) {
		return ""
	}
	for _, s := range r.rules[first].segments {
		if s.claim != "" && hint == "" {
			hint = s.explainUnusableClaim(claims)
		}
	}
	return fmt.Sprintf("rule %d (%s): %s", first+1, r.rules[first].Channel, hint)
}

// explainRefusal says what is behind [NoClaim], unless the claims simply have other values.
func (r *Rules) explainRefusal(op Operation, channel string, claims Claims) string {
	for _, i := range r.index.findInOrder(channel) {
		rule := &r.rules[i]
		if rule.decide(op, channel, claims) != NoClaim {
			continue
		}
		if why := rule.explainRefusal(channel, claims); why != "" {
			return fmt.Sprintf("rule %d (%s): %s", i+1, rule.Channel, why)
		}
	}
	return ""
}

// explainRefusal needs a channel that the rule's pattern covers.
func (r *Rule) explainRefusal(channel string, claims Claims) string {
	texts := strings.Split(strings.TrimPrefix(channel, "/"), "/")
	for i, s := range r.segments {
		if s.claim == "" || s.matches(claims, texts[i]) {
			continue
		}
		if value, _ := claims.find(s.claim); value == nil || value == "" {
			return fmt.Sprintf("the claim %q is missing; braces stand for a claim of the user, and * for any last segment", s.claim)
		}
		if s.hex && (s.matches(claims, s.expand(texts[i])) || s.matches(claims, strings.ToLower(texts[i]))) {
			return fmt.Sprintf("the channel must have the claim %q in lower-case hexadecimal", s.claim)
		}
		if why := s.explainUnusableClaim(claims); why != "" {
			return why
		}
	}
	for _, c := range r.Claims {
		if _, found := claims.find(c.Name); !found {
			return fmt.Sprintf("the claim %q is missing", c.Name)
		}
	}
	return ""
}
