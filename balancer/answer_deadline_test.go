package balancer

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Both responses use the same connection to the server.
func TestHeadAfterACollectedBodyHasOneDeadline(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.Limits.UpstreamTimeout = 2 * time.Second
		server := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/slow" {
				io.WriteString(w, "page")
				return
			}
			for range 5 {
				w.WriteHeader(http.StatusEarlyHints)
				time.Sleep(time.Second)
			}
		})
		b := startWithComets(t, cfg, server)
		b.get("/", b.affinityOf(server))
		if got := b.get("/slow", b.affinityOf(server)); got.status != http.StatusGatewayTimeout {
			t.Errorf("got status %d, want 504", got.status)
		}
	})
}
