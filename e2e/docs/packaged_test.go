package docs

import (
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"
)

const manualList = "deploy/release/manual.txt"

// Someone who has installed a package has no clone, so each relative link must lead to a file in the package.
func TestPackagedLinksStayInThePackage(t *testing.T) {
	files := packagedFiles(t)
	for name := range files {
		if path.Ext(name) != ".md" {
			continue
		}
		for _, written := range relativeLinks(readFile(t, name)) {
			target, fragment := resolveLink(name, written)
			if !files[target] {
				t.Errorf("%s links to %s, which is not packaged; want %s in %s, or no link", name, written, target, manualList)
			} else if fragment != "" && !hasHeading(readFile(t, target), fragment) {
				t.Errorf("%s links to %s; want a heading that exists in %s", name, written, target)
			}
		}
	}
}

func TestEachPageIsPackaged(t *testing.T) {
	files := packagedFiles(t)
	for name := range pages(t) {
		if !files[name] {
			t.Errorf("%s is not packaged; want it in %s", name, manualList)
		}
	}
}

// packagedFiles returns the paths that deploy/release/build copies into the manual of each archive and package.
func packagedFiles(t *testing.T) map[string]bool {
	t.Helper()
	repository := os.DirFS(root)
	files := make(map[string]bool)
	for line := range strings.Lines(readFile(t, manualList)) {
		pattern := strings.TrimSpace(line)
		if pattern == "" || strings.HasPrefix(pattern, "#") {
			continue
		}
		names, err := fs.Glob(repository, pattern)
		if err != nil || len(names) == 0 {
			t.Errorf("%s: %s matches nothing (error: %v); want at least one file", manualList, pattern, err)
		}
		for _, name := range names {
			if info, err := fs.Stat(repository, name); err != nil || info.IsDir() {
				t.Fatalf("%s: %s matches %s (error: %v); want only files", manualList, pattern, name, err)
			}
			files[name] = true
		}
	}
	return files
}

// readFile returns the text of a file below root.
func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(os.DirFS(root), name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
