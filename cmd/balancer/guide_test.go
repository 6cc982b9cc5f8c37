package main

import (
	"testing"

	"github.com/halleycomet/halley/internal/test/docstest"
)

func TestHelpFitsOnAScreen(t *testing.T) {
	t.Parallel()
	_, help, _ := runProgram(t, nil, "--help")
	docstest.OneScreen(t, help)
}
