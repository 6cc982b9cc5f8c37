// Package channellint finds channels in settings and rules that are valid, but do not mean what their writer meant.
// Bayeux allows blanks, braces and stars in a name, so a mistaken pattern is the name of a channel that nobody uses.
//
// The package has no state and starts nothing.
package channellint

import (
	"fmt"
	"strings"
)

// Check returns the first such mistake in a channel or pattern, or nil.
func Check(name string) error {
	for segment := range strings.SplitSeq(name, "/") {
		if why := CheckSegment(segment); why != "" {
			return fmt.Errorf("%q %s", name, why)
		}
	}
	return nil
}

// CheckSegment says what is wrong with a name that has this segment, or nothing.
func CheckSegment(segment string) string {
	const literal = "is taken literally: "
	switch {
	case segment == "*" || segment == "**":
	case strings.TrimSpace(segment) != segment || strings.Contains(segment, " # "):
		return "is read as one name that contains spaces: a list needs commas, and a rule has one channel"
	case strings.Contains(segment, "${") || strings.Contains(segment, "$("):
		return literal + "variables are not expanded"
	case strings.ContainsAny(segment, "{}"):
		return literal + "only rules have placeholders; use a pattern such as /inbox/*"
	case strings.Contains(segment, "*") || segment == "#" || segment == "+":
		return literal + "a wildcard is * or ** as the whole last segment, as in /orders/*"
	}
	return ""
}
