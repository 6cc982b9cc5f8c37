package balancer

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Another attempt would keep the process alive for a whole upstream timeout.
func TestRequestThatIsCutOffAtTheStopTimeIsNotSentAgain(t *testing.T) {
	t.Parallel()
	for name, request := range map[string]string{
		"a handshake": rawRequest(handshakeBody),
		"an upgrade":  "GET /cometd HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				server := newFakeComet(t, "a", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
				cfg := DefaultConfig()
				cfg.CheckTimeout = time.Minute
				cfg.Limits.DialTimeout = time.Minute
				cfg.StopTime = 50 * time.Millisecond
				b := startWithComets(t, cfg, server)
				io.WriteString(b.connection(), request)
				b.until("the server has the request", func() bool { return server.requests() == 1 })
				b.stop()
				until(t, "the request is recorded as abandoned", func() bool { return metricValue(t, b.metrics.hangups) == 1 })
				if server.requests() != 1 {
					t.Errorf("the request was sent %d times, want once", server.requests())
				}
			})
		})
	}
}
