package proc

import (
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Repeats skips a test that goes through the subject of another test again, with another client, server or setting.
// It still runs in a thorough run, which .ci/run makes before a release. first names the test that always runs.
func Repeats(tb testing.TB, first string) {
	tb.Helper()
	if !testenv.Thorough() {
		tb.Skipf("skipped: repeats %s; set %s=on to run it", first, testenv.ThoroughVar)
	}
}

// Slow likewise leaves a test to the thorough run. It is for one that takes long, and that no guarantee in the README depends on.
func Slow(tb testing.TB) {
	tb.Helper()
	if !testenv.Thorough() {
		tb.Skipf("skipped: slow; set %s=on to run it", testenv.ThoroughVar)
	}
}
