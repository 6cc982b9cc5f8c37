// Package docs has tests that hold the pages for people: their links lead somewhere, their commands have the flags
// that they name, and their program runs. It also keeps the files in .github in step with the repository.
package docs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }

// root is the directory of the README.
const root = "../.."

// pages are the texts for people by their paths below root.
func pages(t *testing.T) map[string]string {
	t.Helper()
	var paths []string
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/reference/*.md"} {
		found, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, found...)
	}
	texts := make(map[string]string, len(paths))
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		name, err := filepath.Rel(root, path)
		if err != nil {
			t.Fatal(err)
		}
		texts[filepath.ToSlash(name)] = string(text)
	}
	if len(texts) < 10 || texts["README.md"] == "" {
		t.Fatalf("found only %d pages", len(texts))
	}
	return texts
}
