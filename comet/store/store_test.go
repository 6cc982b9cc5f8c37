package store

import (
	"errors"
	"strings"
	"testing"
)

// Readers that know nothing of holes have to take one for the log's start.
func TestLostErrorCountsAsExpired(t *testing.T) {
	var err error = &LostError{Through: 17}
	if !errors.Is(err, ErrExpired) || !strings.Contains(err.Error(), "17") {
		t.Errorf("%v: want ErrExpired, and the position", err)
	}
}
