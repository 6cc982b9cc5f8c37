package client

import (
	"errors"
	"testing"
)

// A caller may repeat a publish only after ErrNoSession, so any other error would cost it every message until Run reconnects.
func TestBrokenConnectionIsNoSession(t *testing.T) {
	t.Parallel()
	c, err := New(DefaultConfig("http://127.0.0.1:1/cometd"))
	if err != nil {
		t.Fatal(err)
	}
	conn := c.newPolling()
	conn.end()
	c.session = &session{id: "s", conn: conn}
	if err := c.Publish(t.Context(), "/a", "1"); !errors.Is(err, ErrNoSession) {
		t.Errorf("got %v, want %v", err, ErrNoSession)
	}
}
