package healthcheck

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestCheckRepeatsOnlyAPlainExplanation(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for body, want := range map[string]string{
			"cannot reach b (no connection)\n":    ": cannot reach b (no connection)",
			"":                                    "",
			"two\nlines":                          "",
			"\x1b[2J":                             "",
			"<html>busy</html>":                   "",
			strings.Repeat("x", maxExplanation+1): "",
		} {
			server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusServiceUnavailable)
				io.WriteString(w, body)
			}))
			to := Target{Endpoint: discovery.Endpoint{Addr: server.Listener.Addr().String()}}
			result, _, err := Run(t.Context(), to, Settings{Kind: Connect, Path: "/cometd", Timeout: time.Minute}, dialPlain(t))
			server.Close()
			if result != Failed || err.Error() != "check: HTTP status 503"+want {
				t.Errorf("%q: %s, %v", body, result, err)
			}
		}
	})
}
