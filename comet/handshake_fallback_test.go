package comet

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// The client is on the transport that it prefers, so it has not fallen back.
func TestRepeatedHandshakeOnAWebSocketGetsTheUsualAdvice(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c := start(t, nil).ws()
		c.say(`[{"id":"7","channel":"/meta/handshake","supportedConnectionTypes":["websocket","long-polling"],"advice":{"timeout":60000}}]`)
		if got := c.hear(); !strings.Contains(got, `"successful":true`) || strings.Contains(got, "maxInterval") {
			t.Errorf("got %s, want a successful reply without a maxInterval", got)
		}
	})
}
