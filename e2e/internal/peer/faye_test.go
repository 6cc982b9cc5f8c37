package peer

import "testing"

// Only a loss between the new handshake and its subscription is taken for Faye's own.
func TestClosedItself(t *testing.T) {
	told := Event{Event: "broken", Error: "402::session_unknown"}
	again, subscribed, connected := Event{Event: "handshake", OK: true}, Event{Event: "subscribed", OK: true}, Event{Event: "connected"}
	down := Event{Event: "broken", Error: "transport down", Transport: WebSocket}
	for name, c := range map[string]struct {
		events []Event
		want   bool
	}{
		"right after the handshake":   {[]Event{told, again, down}, true},
		"after its connect":           {[]Event{told, again, connected, down}, true},
		"not the last event":          {[]Event{told, again, down, connected}, false},
		"before it is told":           {[]Event{again, subscribed, down}, false},
		"before the handshake":        {[]Event{subscribed, told, down}, false},
		"after it has subscribed":     {[]Event{told, again, subscribed, down}, false},
		"a second time":               {[]Event{told, again, down, down}, false},
		"a client that is not Faye's": {[]Event{told, again, {Event: "broken", Error: "1012", Transport: WebSocket}}, false},
	} {
		if got := ClosedItself(c.events); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
