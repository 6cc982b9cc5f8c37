package fallback

import "testing"

// The balancer collects the response, and asks for no compression, for any result but nil.
func TestOtherMessagesGetNilAndNoEmptyList(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		`{"channel":"/meta/handshake","id":"7","advice":{},"supportedConnectionTypes":["long-polling","websocket"]}`,
		`{"channel":"/meta/connect","id":"7","advice":{},"supportedConnectionTypes":["websocket","long-polling"]}`,
	} {
		if got := PreferredBy(parse(t, text), "long-polling"); got != nil {
			t.Errorf("%s: got %#v, want nil", text, got)
		}
	}
}
