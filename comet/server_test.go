package comet

import (
	"errors"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// A program that calls both Run and Serve, or one of them twice, learns it at once.
func TestRunsOnce(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		synctest.Wait() // Serve calls Run in another goroutine.
		if err := f.Run(testenv.Context(t)); !errors.Is(err, errRanBefore) {
			t.Errorf("Run after Serve: %v", err)
		}
		if err := f.Serve(testenv.Context(t), testenv.Listen(t)); !errors.Is(err, errRanBefore) {
			t.Errorf("Serve after Serve: %v", err)
		}
		f.request("POST", "/cometd", "[]")
	})
}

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
