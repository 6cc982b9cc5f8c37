// Package docstest checks that the generated parts of the pages in docs/ match the code.
package docstest

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/program/cli"
)

// ByTopic splits a Markdown table of settings into one table for each topic, whose heading begins with prefix. Each
// setting must have exactly one topic.
func ByTopic(tb testing.TB, table, prefix string, topics []cli.Topic) string {
	tb.Helper()
	lines := strings.SplitAfter(table, "\n")
	head, lines := strings.Join(lines[:2], ""), lines[2:]
	var b strings.Builder
	for _, topic := range topics {
		title := topic.Title
		if prefix != "" && title[1:] == strings.ToLower(title[1:]) { // it is no abbreviation
			title = strings.ToLower(title)
		}
		title = prefix + title
		if topic.Page != "" {
			title = "[" + title + "](" + topic.Page + ")"
		}
		fmt.Fprintf(&b, "\n### %s\n\n%s", title, head)
		for _, name := range topic.Settings {
			i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "| `"+name+"` |") })
			if i < 0 {
				tb.Fatalf("%q in the list of topics is no setting, or stands there twice", name)
			}
			b.WriteString(lines[i])
			lines = slices.Delete(lines, i, i+1)
		}
	}
	if rest := strings.Join(lines, ""); rest != "" {
		tb.Fatalf("settings that are declared before the first topic:\n%s", rest)
	}
	return b.String() + "\n"
}

// Generated checks that the part of a page which command generates is want. With update, it writes that part instead.
func Generated(tb testing.TB, path, command, want string, update bool) {
	tb.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		tb.Fatal(err)
	}
	begin, end := "<!-- generated: "+command+" -->\n", "<!-- end -->\n"
	before, rest, _ := strings.Cut(string(page), begin)
	have, after, ok := strings.Cut(rest, end)
	switch {
	case !ok:
		tb.Fatalf("%s has no part between %q and %q", path, begin, end)
	case have == want:
	case update:
		if err := os.WriteFile(path, []byte(before+begin+want+end+after), 0o600); err != nil {
			tb.Fatal(err)
		}
	default:
		tb.Errorf("%s differs from the program. Run %s", path, command)
	}
}

// Variables checks the file from which the other program knows the variables of p. With update, it writes that file instead.
// It must run in the folder of the program.
func Variables(tb testing.TB, p *cli.Program, update bool) {
	tb.Helper()
	self := p.AsSister()
	slices.Sort(self.Variables)
	slices.Sort(self.Secrets)
	want, err := json.MarshalIndent(self, "", "  ")
	if err != nil {
		tb.Fatal(err)
	}
	want = append(want, '\n')
	path := "../../internal/program/startup/variables/" + p.Name + ".json"
	if update {
		if err := os.WriteFile(path, want, 0o600); err != nil {
			tb.Fatal(err)
		}
	}
	if have, err := os.ReadFile(path); string(have) != string(want) {
		tb.Errorf("%s differs from the program (%v). Run go test ./cmd/%s -run TestDocs -update", path, err, p.Name)
	}
}

// OneScreen checks that the help of a program has an example and ten settings in 40 lines of 80 columns.
func OneScreen(tb testing.TB, help string) {
	tb.Helper()
	fits := strings.Count(help, "\n") <= 40
	for line := range strings.SplitSeq(help, "\n") {
		fits = fits && len(line) <= 80
	}
	if !fits || !strings.Contains(help, "\n  $ ") || strings.Count(help, "\n  --") != 10 {
		tb.Errorf("the help is\n%s", help)
	}
}
