package bayeux

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

// MaxDepth is the depth up to which a body is taken; brackets in strings, escaped
// quotes among them, do not count.
func TestDepth(t *testing.T) {
	nested := func(depth int) string { // with the message and the array around it
		return `[{"data":` + strings.Repeat("[", depth-2) + strings.Repeat("]", depth-2) + `}]`
	}
	if _, err := Parse([]byte(nested(MaxDepth))); err != nil {
		t.Errorf("%d levels: %v", MaxDepth, err)
	}
	if _, err := Parse([]byte(nested(MaxDepth + 1))); !errors.Is(err, ErrTooDeep) {
		t.Errorf("%d levels: %v", MaxDepth+1, err)
	}
	flat := `[{"data":"\"` + strings.Repeat(`[{`, MaxDepth) + `\\","more":[` + strings.Repeat(`[],`, MaxDepth) + `1]}]`
	if _, err := Parse([]byte(flat)); err != nil {
		t.Errorf("brackets in a string, or one after the other: %v", err)
	}
	if _, err := Parse([]byte(strings.Repeat("[", 1<<20))); !errors.Is(err, ErrTooDeep) {
		t.Errorf("a million brackets: %v", err)
	}
}

// A message that is accepted alone is also accepted in the array in which it is passed on.
func TestWhatIsTakenCanBePassedOn(t *testing.T) {
	for depth, want := range map[int]error{MaxDepth - 2: nil, MaxDepth - 1: ErrTooDeep} {
		data := strings.Repeat("[", depth) + strings.Repeat("]", depth)
		_, alone := Parse([]byte(` {"data":` + data + `}`))
		_, raw := JSON(RawJSON(data))
		_, encoded := JSON(json.RawMessage(data))
		if !errors.Is(alone, want) || !errors.Is(raw, want) || !errors.Is(encoded, want) {
			t.Errorf("data of %d levels: %v, %v and %v, want %v", depth, alone, raw, encoded, want)
		}
	}
	if _, err := JSON(RawJSON("\"\xff\"")); !errors.Is(err, ErrSyntax) {
		t.Errorf("not UTF-8: %v", err)
	}
}
