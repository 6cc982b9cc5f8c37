package arch

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	fileMention  = regexp.MustCompile(`[\w/*]+\.go\b`)
	testMention  = regexp.MustCompile(`\bTest[A-Z]\w*`)
	testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
)

// These texts tell a newcomer where to start, so a renamed file or test must not leave them pointing at nothing.
func TestMapsNameExistingFilesAndTests(t *testing.T) {
	t.Parallel()
	root := os.DirFS("../../..")
	files := goFiles(t, root)
	for _, page := range []string{"ARCHITECTURE.md", "balancer/doc.go", "comet/doc.go"} {
		text, folder := readText(t, root, page), path.Dir(page)
		isOutside := func(file string) bool { return folder != "." && path.Dir(file) != folder }
		candidates := slices.DeleteFunc(slices.Clone(files), isOutside)

		for _, name := range mentions(t, fileMention, page, text) {
			if !slices.ContainsFunc(candidates, func(file string) bool { return endsWith(file, name) }) {
				t.Errorf("%s names the file %s, which does not exist", page, name)
			}
		}
		tests := testsIn(t, root, candidates)
		for _, name := range mentions(t, testMention, page, text) {
			if !tests[name] {
				t.Errorf("%s names the test %s, which does not exist", page, name)
			}
		}
	}
}

func mentions(t *testing.T, kind *regexp.Regexp, page, text string) []string {
	t.Helper()
	names := kind.FindAllString(text, -1)
	if len(names) == 0 {
		t.Errorf("%s: got no match of %s, want some", page, kind)
	}
	return names
}

// endsWith reports whether the last elements of a path match a name, which may have folders and asterisks.
func endsWith(file, name string) bool {
	elements := strings.Split(file, "/")
	first := max(0, len(elements)-1-strings.Count(name, "/"))
	matches, err := path.Match(name, path.Join(elements[first:]...))
	return err == nil && matches
}

func goFiles(t *testing.T, root fs.FS) (files []string) {
	t.Helper()
	err := fs.WalkDir(root, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && isOutsideTheSource(entry.Name()):
			return fs.SkipDir
		case strings.HasSuffix(file, ".go"):
			files = append(files, file)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func testsIn(t *testing.T, root fs.FS, files []string) map[string]bool {
	t.Helper()
	tests := map[string]bool{}
	for _, file := range files {
		if !strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, match := range testFunction.FindAllStringSubmatch(readText(t, root, file), -1) {
			tests[match[1]] = true
		}
	}
	return tests
}

func readText(t *testing.T, root fs.FS, file string) string {
	t.Helper()
	text, err := fs.ReadFile(root, file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
