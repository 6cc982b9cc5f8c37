package main

import (
	"io"
	"maps"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// A comet whose seed does not respond is not ready at first.
func TestClientsPortAgreesOnReadiness(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := lone(t, "--admin", "127.0.0.1:0", "--gossip", "127.0.0.1:0", "--join", testenv.Addr(t),
			"--jwt-secret-file", written(t, "key", jwtSecret), "--rules-file", testenv.OpenRules(t))
		bodies := map[int]string{}
		for range 2 {
			response, err := newHTTPClient(t).Get(server.URL + "/readyz")
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(response.Body)
			response.Body.Close()
			bodies[response.StatusCode] = string(body)
			if want, _ := server.get("/readyz"); response.StatusCode != want {
				t.Errorf("got status %d, want the admin listener's %d", response.StatusCode, want)
			}
			time.Sleep(5 * time.Second)
		}
		if want := map[int]string{503: "not ready\n", 200: "ready\n"}; !maps.Equal(bodies, want) {
			t.Errorf("got %v, want %v", bodies, want)
		}
	})
}
