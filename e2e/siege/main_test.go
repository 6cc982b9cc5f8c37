//go:build e2e && bounds && full

// Package siege tests what crowds and slow clients do to a balancer and its comets, and to
// everybody else: thousands that come back at once, that wait for a comet, or that take or
// send next to nothing.
package siege

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }
