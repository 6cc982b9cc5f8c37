//go:build e2e && full

package pages

import (
	"testing"
	"time"
)

// A minute is longer than a session lasts, and than the client's pauses grow.
func TestUseRoomAfterAMinuteOffline(t *testing.T) { useRoom(t, time.Minute) }
