package yardstick

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// e2e/docs checks that the links lead somewhere.
func TestManualListsTheExceptions(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/reference/from-haproxy.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Where a plain proxy does better\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var got, want []string
	for _, row := range regexp.MustCompile(`(?m)^\|.*\]\((.+?)\)`).FindAllStringSubmatch(section, -1) {
		got = append(got, row[1])
	}
	for _, e := range exceptions {
		want = append(want, e.section)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the table's rows link to %q, want %q", got, want)
	}
}
