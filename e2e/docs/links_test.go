package docs

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

var (
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	// code is a fenced block, an indented one, or a span.
	code    = regexp.MustCompile("(?ms:^```.*?^```)|\n(\n+    .*)+|`[^`\n]*`")
	mention = regexp.MustCompile(`\b(docs/(?:reference/)?[a-z-]+\.md)(?:#([\w-]+))?`)
)

// Each link leads to a file, or to a page and a heading that is there.
func TestLinksLeadSomewhere(t *testing.T) {
	texts := pages(t)
	for name, text := range texts {
		for _, written := range relativeLinks(text) {
			target, fragment := resolveLink(name, written)
			_, err := os.Stat(path.Join(root, target))
			canHaveHeadings := path.Ext(target) == ".md"
			if err != nil || (fragment != "" && !canHaveHeadings) {
				t.Errorf("%s links to %s, which is no page or file", name, written)
			} else if fragment != "" && !hasHeading(readFile(t, target), fragment) {
				t.Errorf("%s links to %s, and %s has no such heading", name, written, target)
			}
		}
		checkMentions(t, texts, name, text)
	}
}

// Help texts, error messages, comments, alerts and the chart name only pages and headings that exist.
func TestSourcesNamePagesThatExist(t *testing.T) {
	texts := pages(t)
	mentions := 0
	for _, dir := range []string{"balancer", "cmd", "comet", "deploy", "internal"} {
		err := fs.WalkDir(os.DirFS(root), dir, func(name string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() && !strings.Contains(name, "/node_modules/") {
				mentions += checkMentions(t, texts, name, readFile(t, name))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if mentions < 10 {
		t.Errorf("found only %d mentions", mentions)
	}
}

// checkMentions checks each path of a page in the text of the named file, and returns their number.
func checkMentions(t *testing.T, texts map[string]string, name, text string) int {
	t.Helper()
	all := mention.FindAllStringSubmatch(text, -1)
	for _, found := range all {
		page, exists := texts[found[1]]
		lacksHeading := found[2] != "" && !hasHeading(page, found[2])
		if !exists || lacksHeading {
			t.Errorf("%s names %s, which does not exist", name, found[0])
		}
	}
	return len(all)
}

// relativeLinks returns the links of a page that are not URLs, as they are written.
func relativeLinks(page string) (links []string) {
	for _, found := range link.FindAllStringSubmatch(code.ReplaceAllString(page, "\n"), -1) {
		if !strings.Contains(found[1], "://") {
			links = append(links, found[1])
		}
	}
	return links
}

// resolveLink returns the path below root, and the fragment, to which a link on the named page leads.
func resolveLink(name, written string) (target, fragment string) {
	target, fragment, _ = strings.Cut(written, "#")
	if target == "" {
		return name, fragment
	}
	return path.Join(path.Dir(name), target), fragment
}

func TestCodeHasNoLinks(t *testing.T) {
	const page = "[`a`](1) `f[T](x)`\n\n    f[T](x)\n\n    f[T](x)\n\n- item\n    [b](2)\n```go\nf[T](x)\n```\n[c](3)\n```\n```\n"
	if got := strings.Join(link.FindAllString(code.ReplaceAllString(page, "\n"), -1), ""); got != "](1)](2)](3)" {
		t.Error(got)
	}
}

func TestIndexNamesEachPage(t *testing.T) {
	const index = "docs/README.md"
	texts := pages(t)
	for name := range texts {
		below, isManual := strings.CutPrefix(name, "docs/")
		if isManual && name != index && !strings.Contains(texts[index], "]("+below+")") {
			t.Errorf("%s has no link to %s", index, below)
		}
	}
}

// hasHeading tells whether a page has the heading to which a fragment leads.
func hasHeading(page, fragment string) bool {
	for _, found := range heading.FindAllStringSubmatch(page, -1) {
		if anchor(found[1]) == fragment {
			return true
		}
	}
	return false
}

// linkInHeading matches a link, of which only the text counts for an anchor.
var linkInHeading = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)

// anchor is the fragment that Markdown viewers give to a heading: small letters, digits and hyphens, blanks become hyphens.
func anchor(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-', r == '_', '0' <= r && r <= '9', 'a' <= r && r <= 'z', r > 0x7f && r != '’':
			return r
		}
		return -1
	}, strings.ToLower(linkInHeading.ReplaceAllString(heading, "$1")))
}
