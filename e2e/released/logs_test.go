//go:build e2e

package released

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// entry is a line of a log: who writes it, how severe it is, its words and the names of its fields.
type entry struct {
	by, level, message string
	fields             []string
}

// String is the entry as it stands on the list: balancer warn "comet down" addr comet reason.
func (e entry) String() string {
	fields := slices.Clone(e.fields)
	slices.Sort(fields)
	return strings.TrimSpace(fmt.Sprintf("%s %s %q %s", e.by, e.level, e.message, strings.Join(slices.Compact(fields), " ")))
}

var entryLine = regexp.MustCompile(`^(\w+) (\w+) ("(?:[^"\\]|\\.)*") ?(.*)$`)

func parseEntry(t *testing.T, line string) entry {
	t.Helper()
	m := entryLine.FindStringSubmatch(line)
	if m == nil {
		t.Fatalf("line %q", line)
	}
	message, err := strconv.Unquote(m[3])
	if err != nil {
		t.Fatalf("line %q: %v", line, err)
	}
	return entry{m[1], m[2], message, strings.Fields(m[4])}
}

// missing says what an entry of the list lacks in all that is written now.
func (e entry) missing(now []entry) string {
	why := "nothing says this any more"
	for _, n := range now {
		if n.by != e.by || n.message != e.message {
			continue
		}
		if n.level != e.level {
			why = "its level is " + n.level
			continue
		}
		lacks := slices.DeleteFunc(slices.Clone(e.fields), func(f string) bool { return slices.Contains(n.fields, f) })
		if len(lacks) == 0 {
			return ""
		}
		why = "it has no field " + strings.Join(lacks, ", ")
	}
	return why
}

const logs = "logs.txt"

func writeLog(t *testing.T, now []entry) {
	t.Helper()
	var lines []string
	for _, e := range now {
		lines = append(lines, e.String())
	}
	extend(t, logs, lines, func(line string) string {
		e := parseEntry(t, line)
		return e.by + " " + e.message
	})
}

func checkLog(t *testing.T, now []entry) {
	t.Helper()
	for _, line := range read(t, logs) {
		if why := parseEntry(t, line).missing(now); why != "" {
			complain(t, logs, line, why)
		}
	}
}
