package comet

import (
	"testing"

	"github.com/fasthttp/websocket"
)

// Faye's client repeats a message of its old session on the socket of its new one.
func TestOldSessionDoesNotTakeTheSocket(t *testing.T) {
	t.Parallel()
	f := start(t, nil)
	old := f.connected()
	c := f.ws().shake("/a")
	c.say(`[{"channel":"/meta/connect","clientId":"%","id":"held"}]`)
	f.waitHeld(c.id)
	c.say(`[{"channel":"/meta/subscribe","clientId":"` + old + `","subscription":"/b","id":"late"}]`)
	mustHold(t, c.hear(), `"id":"late"`)
	publish(f, old, "/a", `"still here"`)
	mustHold(t, c.hear(), "still here")

	// A connect does take it, and the client then learns that it has to connect again.
	c.say(`[{"channel":"/meta/connect","clientId":"` + old + `","id":"later"}]`)
	mustHold(t, c.hear(), `"id":"held"`, `"successful":true`)
}

// A socket keeps the headers of its upgrade, and the token in them runs out.
func TestRefusalOnAUsedSocketClosesIt(t *testing.T) {
	t.Parallel()
	f := built(t, func(s *Server) {
		s.SetPolicy(strict{handshake: func(_ *Session, m *Message) Decision { return Decision{Allowed: m.ID != "expired"} }})
	})
	const expired = `[{"channel":"/meta/handshake","id":"expired"}]`
	c := f.ws()
	c.say(expired)
	mustHold(t, c.hear(), "403::handshake_denied", `"reconnect":"none"`) // on a fresh socket it is meant for the client
	c.shake()
	c.say(expired)
	if code := c.closed(); code != websocket.ClosePolicyViolation {
		t.Errorf("closed with %d", code)
	}
}
