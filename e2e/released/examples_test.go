//go:build e2e

package released

import (
	"os"
	"testing"
)

// A settings file that a user began with a release's `config --example` is still valid.
func TestExampleSettings(t *testing.T) {
	t.Parallel()
	forEachRelease(t, firstRelease, func(t *testing.T, r release) {
		for _, program := range []string{"balancer", "comet"} {
			file := r.fixture(t, program+".yaml", func(path string) {
				example := r.programs(t).run(t, program, "config", "--example")
				must(t, os.WriteFile(path, []byte(example), 0o644))
			})
			current(t).run(t, program, "config", "--check", file)
		}
	})
}
