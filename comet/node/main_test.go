package node_test

import (
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }
