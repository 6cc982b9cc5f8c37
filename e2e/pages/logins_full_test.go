//go:build e2e && full

package pages

import "testing"

func TestGuidesKeepLoginsOfOtherGenerations(t *testing.T) {
	followGuides(t, "2.9", "3.1", "4.0", "5.0")
}
