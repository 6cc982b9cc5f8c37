package docs

import (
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
	mention = regexp.MustCompile(`\bdocs/[a-z-]+\.md\b`)
)

// Each link leads to a file, or to a page and a heading that is there.
func TestLinksLeadSomewhere(t *testing.T) {
	texts := pages(t)
	for name, text := range texts {
		for _, written := range relativeLinks(text) {
			target, fragment := resolveLink(name, written)
			page, is := texts[target]
			if !is {
				if _, err := os.Stat(path.Join(root, target)); err != nil || fragment != "" {
					t.Errorf("%s links to %s, which is no page or file", name, written)
				}
			} else if fragment != "" && !hasHeading(page, fragment) {
				t.Errorf("%s links to %s, and %s has no such heading", name, written, target)
			}
		}
		for _, found := range mention.FindAllString(text, -1) {
			if _, is := texts[found]; !is {
				t.Errorf("%s names %s, which is no page", name, found)
			}
		}
	}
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

// Each page below docs is in the table of the README.
func TestReadmeNamesEachPage(t *testing.T) {
	texts := pages(t)
	for name := range texts {
		if strings.HasPrefix(name, "docs/") && !strings.Contains(texts["README.md"], "]("+name+")") {
			t.Errorf("README.md has no link to %s", name)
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
	}, strings.ToLower(heading))
}
