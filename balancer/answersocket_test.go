package balancer

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestInvalidUpgradeWithoutComet(t *testing.T) {
	t.Parallel()
	b, _ := nobody(t, quick())
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	for want, header := range map[string]http.Header{
		"version must be 13":      {"Sec-WebSocket-Version": {"8"}, "Sec-WebSocket-Key": {"a2V5"}},
		"lacks Sec-WebSocket-Key": {"Sec-WebSocket-Version": {"13"}},
	} {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+b.addr+"/cometd", nil)
		header.Set("Connection", "Upgrade")
		header.Set("Upgrade", "websocket")
		req.Header = header
		resp, err := transport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if resp.StatusCode != http.StatusBadRequest || !strings.Contains(string(body), want) || b.ownSockets.Load() != 0 {
			t.Errorf("%s %q with %d sockets counted, want %q", resp.Status, body, b.ownSockets.Load(), want)
		}
	}
}
