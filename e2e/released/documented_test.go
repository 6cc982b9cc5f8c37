//go:build e2e

package released

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// The manual has a row for each metric of both programs, and for no other.
func TestMetricsAreDocumented(t *testing.T) {
	if *update {
		t.Skip("skipped: the manual describes this tree, and not the last release")
	}
	t.Parallel()
	page, err := os.ReadFile(filepath.Join(root, "docs", "reference", "metrics.md"))
	if err != nil {
		t.Fatal(err)
	}
	metricName := regexp.MustCompile(`halley_\w+`)
	documented := map[string]bool{}
	for _, firstCell := range regexp.MustCompile(`(?m)^\|[^|]*`).FindAllString(string(page), -1) {
		for _, name := range metricName.FindAllString(firstCell, -1) {
			documented[name] = true
		}
	}
	histogramSuffix := regexp.MustCompile(`_(bucket|sum|count)$`)
	existing := map[string]bool{}
	for _, line := range append(offered(t), served(t)...) {
		existing[histogramSuffix.ReplaceAllString(metricName.FindString(line), "")] = true
	}
	for name := range existing {
		if !documented[name] {
			t.Errorf("metrics.md has no row for %s", name)
		}
	}
	for name := range documented {
		if !existing[name] {
			t.Errorf("metrics.md has a row for %s, which neither program offers", name)
		}
	}
}
