package main

import (
	"strings"
	"testing"
)

func TestPresenceWithoutUsersIsWarnedOf(t *testing.T) {
	t.Parallel()
	m := lone(t, "--admin", "127.0.0.1:0", "--presence-channels", "/rooms/*")
	m.says(m.stderr, "no session will have a user")
	if _, metrics := m.get("/metrics"); !strings.Contains(metrics, "halley_presence_watchers") {
		t.Error("the comet has no presence")
	}
}
