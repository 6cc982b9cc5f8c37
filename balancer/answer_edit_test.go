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

func TestFoldedLineOfA101IsJoined(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, r := startWithRecorder(t, withRequestIDs)
		const begin = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
		r.answer.Store(begin + "X-Note: a\r\n b: c\r\n\r\n")
		for _, path := range []string{"/cometd", "/socket"} { // An event loop serves only the first.
			if _, _, head := b.rawUpgrade(path, "", ""); !strings.HasPrefix(head, begin+"X-Note: a b: c\r\n") {
				t.Errorf("%s: got %q, want a 101 with the note in one line", path, head)
			}
		}
	})
}

func TestOnlyA426KeepsItsUpgrade(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, r := startWithRecorder(t, withRequestIDs)
		for head, want := range map[string][2]string{
			"426 Upgrade Required\r\nUpgrade: websocket":                                           {"websocket", "Upgrade"},
			"426 Upgrade Required\r\nConnection: Upgrade, X-Own\r\nX-Own: 1\r\nUpgrade: websocket": {"websocket", "Upgrade"},
			"200 OK\r\nConnection: Upgrade\r\nUpgrade: h2c":                                        {},
		} {
			r.answer.Store("HTTP/1.1 " + head + "\r\nContent-Length: 0\r\n\r\n")
			h := b.get("/socket").header
			if got := [2]string{h.Get("Upgrade"), h.Get("Connection")}; got != want || h.Get("X-Own") != "" {
				t.Errorf("%q: got the headers %v, want Upgrade and Connection to be %q, and no X-Own", head, h, want)
			}
		}
	})
}
