package main

import (
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) {
	testenv.SideBySide()
	m.Run()
}
