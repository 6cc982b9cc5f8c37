package demo

import (
	"testing"

	"github.com/halleycomet/halley/internal/testenv"
)

func TestMain(m *testing.M) {
	testenv.SideBySide()
	m.Run()
}
