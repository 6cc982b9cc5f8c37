package testenv

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/halleycomet/halley/internal/net/perimeter"
)

// OpenRules returns the path of a rules file that allows everything. A comet with logins or static links needs one.
func OpenRules(tb testing.TB) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "open-rules.yaml")
	if err := os.WriteFile(path, []byte(perimeter.OpenRules+"\n"), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}
