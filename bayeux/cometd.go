package bayeux

import (
	"regexp"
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
