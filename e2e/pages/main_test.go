//go:build e2e

// Package pages does what docs/reference/from-cometd.md and docs/reference/from-haproxy.md tell their readers to do: it writes the
// files and runs the commands that stand there.
package pages

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestMain(m *testing.M) { proc.MainWithSlots(m) }
