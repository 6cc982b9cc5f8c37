package bayeux

import (
	"strings"
	"testing"
)

func TestShortEditsAllocateOnlyTheirResult(t *testing.T) {
	var got RawJSON
	if n := testing.AllocsPerRun(100, func() { got = RawJSON(`{"channel":"/a"}`).With("data", String("a text of more than thirty-two bytes")) }); n > 2 {
		t.Errorf("%s took %v allocations, want one for the string and one for the object", got, n)
	}
	long := strings.Repeat("x", 2*scratchSize)
	if got := RawJSON(`{"a":1}`).With("b", String(long)); string(got) != `{"a":1,"b":"`+long+`"}` {
		t.Errorf("a long edit gives %s", got)
	}
}
