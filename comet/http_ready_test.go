package comet

import (
	"net/http"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestEmbeddedCometIsReadyUntilItDrains(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		ready := f.request(http.MethodGet, "/cometd/readyz", "")
		mustBe(t, ready.body, "ready\n")
		mustBe(t, string(ready.header.Peek("Cache-Control")), "no-store")
		f.Drain(t.Context())
		mustBe(t, f.request(http.MethodGet, "/cometd/readyz", "").body, "not ready\n")
	})
}
