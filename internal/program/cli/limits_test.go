package cli

import (
	"strings"
	"testing"
)

func TestUnusableFilesAreRefusedByName(t *testing.T) {
	t.Parallel()
	large := write(t, "large", strings.Repeat("#", 4<<20+1))
	for _, c := range []struct{ variable, path, want string }{
		{"HALLEY_CONFIG", large, ": is larger than 4 MiB"},
		{"HALLEY_CONFIG", "/dev/zero", ": is larger than 4 MiB"},
		{"HALLEY_CONFIG", write(t, "deep", "most: 2\nlisten: "+strings.Repeat("[", 1000)), ":2: is nested more than 100 levels deep"},
		{"HALLEY_OORT_SECRET_FILE", large, ": is larger than 4 MiB"},
		{"HALLEY_OORT_SECRET_AUTO_FILE", "/dev/zero", ": is larger than 4 MiB"},
		{"HALLEY_OORT_SECRET_FILE", write(t, "wide", strings.Repeat("k\x00", 8)), ": at least a third of the secret's bytes are zero"},
	} {
		var f fixture
		status, _, errs := f.run(t.Context(), map[string]string{c.variable: c.path})
		if status != ExitUsage || !strings.Contains(errs, c.path+c.want) {
			t.Errorf("%s: status %d, %q; want %q", c.variable, status, errs, c.path+c.want)
		}
	}
}
