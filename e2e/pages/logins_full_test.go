//go:build e2e && full

package pages

import "testing"

func TestGuidesKeepLoginsOfOtherGenerations(t *testing.T) { followGuides(t, "3.1", "5.0", "8") }
