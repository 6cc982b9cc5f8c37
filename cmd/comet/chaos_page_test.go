package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestChaosPutsItsExpectationsOnThePage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		page := filepath.Join(t.TempDir(), "report.html")
		finish(t, append(shortChaos, "--report", page, "--expect", "missed>0", lone(t).URL)...)
		const want = "Checked: <code>"
		if html, err := os.ReadFile(page); !strings.Contains(string(html), want) {
			t.Errorf("got %.300q and the error %v, want %q", html, err, want)
		}
	})
}
