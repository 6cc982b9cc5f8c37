package balancer

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func withRequestIDs(c *Config) { c.RequestIDHeader = "X-Request-Id" }

func TestResponseOfADrainingServerHasTheRequestID(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		withRequestIDs(&cfg)
		left := newFakeComet(t, "a", answerOK)
		b := startWithComets(t, cfg, left, newFakeComet(t, "b", answerOK))
		b.drain(left)
		if got := b.post(connectBody("1", "s"), b.cookieOf(left)); len(got.header.Values("X-Request-Id")) != 1 {
			t.Errorf("got the headers %v, want one request ID", got.header)
		}
	})
}

func TestRequestIDReplacesThatOfTheServerInA101(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, r := startWithRecorder(t, withRequestIDs)
		r.answer.Store("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nX-Request-Id: theirs\r\n\r\n")
		_, _, head := b.rawUpgrade("/cometd", "", "")
		if !strings.HasPrefix(head, "HTTP/1.1 101 ") || strings.Count(head, "X-Request-Id: ") != 1 || strings.Contains(head, "theirs") {
			t.Errorf("got %q, want a 101 with only the balancer's request ID", head)
		}
	})
}
