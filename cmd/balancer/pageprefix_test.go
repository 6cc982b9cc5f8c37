package main

import (
	"io/fs"
	"regexp"
	"testing"
)

// A proxy may serve the page under a prefix, so nothing may be asked for from the root.
func TestPageHasOnlyRelativeURLs(t *testing.T) {
	t.Parallel()
	absolute := regexp.MustCompile("(src|href)=\"/.*|fetch\\(([^`]|`[^.]).*")
	for _, name := range []string{"index.html", "page.js"} {
		text, err := fs.ReadFile(adminPage(), name)
		if err != nil {
			t.Fatal(err)
		}
		if found := absolute.Find(text); found != nil {
			t.Errorf("%s: %s", name, found)
		}
	}
}
