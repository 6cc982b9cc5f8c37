//go:build e2e && full

package webapp

import "testing"

// otherGenerations are tested before a release. .ci/run finds their tests by the file's tag, so each needs a function
// of its own in such a file.
var otherGenerations = []string{"2.9", "3.1", "4.0", "5.0"}

func TestLoginsOfOtherGenerations(t *testing.T) { runGenerations(t, otherGenerations, testLogins) }
