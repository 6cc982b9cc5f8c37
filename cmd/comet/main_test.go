package main

import (
	"os"
	"os/signal"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) {
	// The first call of Notify starts a goroutine that never ends, so it must not come from a test in virtual time.
	unused := make(chan os.Signal, 1)
	signal.Notify(unused, syscall.SIGHUP)
	signal.Stop(unused)
	testenv.SideBySide()
	m.Run()
}
