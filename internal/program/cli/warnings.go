package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Typical gives the order of magnitude of a duration whose default does not show it, because it is 0. A bare number
// far below that causes a warning.
func (set *Setting) Typical(d time.Duration) *Setting {
	set.typical = d
	return set
}

// Warnings lists the tolerated mistakes: those that only config --check fails on, and bare numbers that look like seconds.
// They are printed at startup; whoever reloads settings should log them.
func (s *Settings) Warnings() (all []string) {
	for _, err := range s.tolerated {
		all = append(all, err.Error())
	}
	for _, set := range s.list {
		if n, err := strconv.ParseInt(strings.TrimSpace(set.written), 10, 64); err == nil && looksLikeSeconds(n, set.typical) {
			all = append(all, fmt.Sprintf("%s: %d without a unit is milliseconds; write %[2]ds for seconds, or %[2]dms", set.from.label, n))
		}
	}
	return all
}

// warnUnlessStrict returns err for config --check, and otherwise keeps it as a warning. This is for mistakes with which
// programs have always started.
func (s *Settings) warnUnlessStrict(err error) error {
	if s.strict {
		return err
	}
	s.tolerated = append(s.tolerated, err)
	return nil
}

// looksLikeSeconds reports whether n milliseconds are implausibly short for a setting with this usual value.
func looksLikeSeconds(n int64, usual time.Duration) bool {
	switch {
	case n <= 0 || usual < time.Second:
		return false
	case n%1000 == 0 && usual < time.Hour:
		return false // whole seconds, as CometD's options have them
	}
	return n <= 60 || n <= usual.Milliseconds()/100
}
