package bayeux

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestShortEditsAllocateOnlyTheirResult(t *testing.T) {
	var got RawJSON
	n := testing.AllocsPerRun(100, func() { got = RawJSON(`{"channel":"/a"}`).With("data", String("a text of more than thirty-two bytes")) })
	if n > 2 && !testenv.Race { // The race detector turns off the optimization that keeps a buffer on the stack.
		t.Errorf("%s took %v allocations, want one for the string and one for the object", got, n)
	}
	long := strings.Repeat("x", 2*scratchSize)
	if got := RawJSON(`{"a":1}`).With("b", String(long)); string(got) != `{"a":1,"b":"`+long+`"}` {
		t.Errorf("a long edit gives %s", got)
	}
}
