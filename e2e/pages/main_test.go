//go:build e2e

// Package pages does what the README and the manual tell their readers to do: it writes the
// files and runs the commands that stand there.
package pages

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestMain(m *testing.M) { proc.MainWithSlots(m) }
