package access

import (
	"slices"
	"strings"

	"github.com/halleycomet/halley/internal/channellint"
)

// lintRules finds what is valid, but cannot do what its author meant.
func lintRules(rules []Rule) (warnings mistakes) {
	for i, rule := range rules {
		if why := lintPattern(rule.segments); why != "" {
			warnings.add("rule %d: channel: %q %s", i+1, rule.Channel, why)
		}
		if !slices.ContainsFunc(rule.segments, func(s segment) bool { return s.hex }) {
			continue
		}
		if j := slices.IndexFunc(rules, func(other Rule) bool { return mixesForms(rule.segments, other.segments) }); j >= 0 {
			warnings.add("rule %d: channel: %q has the same prefix as %q in rule %d, so a user named 616e6e could get the channel of ann; "+
				"use one form, or two prefixes", i+1, rule.Channel, rules[j].Channel, j+1)
		}
	}
	return warnings
}

func lintPattern(pattern []segment) string {
	for _, s := range pattern {
		if strings.ContainsAny(s.claim, "|*,") || strings.TrimSpace(s.claim) != s.claim {
			return "has more than a claim's name between the braces; the forms are {sub} and {sub" + hexSuffix + "}"
		}
		if why := channellint.CheckSegment(s.text); why != "" {
			return why
		}
	}
	return ""
}

// mixesForms reports whether one pattern encodes a claim where the other has a plain one, after a prefix that may be the same.
func mixesForms(encoded, plain []segment) bool {
	for i := range min(len(encoded), len(plain)) {
		switch a, b := encoded[i], plain[i]; {
		case a.hex && b.claim != "" && !b.hex:
			return true
		case a.claim == "" && b.claim == "" && a.text != b.text:
			return false
		}
	}
	return false
}
