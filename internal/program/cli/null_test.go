package cli

import (
	"context"
	"slices"
	"strings"
	"testing"
)

// In a list, YAML's null is kept as the word "null", which is a valid origin.
func TestNullInAList(t *testing.T) {
	var f fixture
	status, _, errs := f.run(context.Background(), nil, "--config", write(t, "halley.yaml", "join:\n  - null\n  - \"null\"\n  - a\n"))
	if status != ExitDone || !slices.Equal(f.join, []string{"null", "null", "a"}) {
		t.Errorf("status %d, %q: %s", status, f.join, errs)
	}
	for _, none := range []string{"join:", "join: null", "join:\n  -\n", "join: [~]"} {
		if status, _, errs := f.run(context.Background(), nil, "--config", write(t, "halley.yaml", none)); status != ExitUsage || !strings.Contains(errs, ": join: has no value") {
			t.Errorf("%q: status %d: %s", none, status, errs)
		}
	}
}
