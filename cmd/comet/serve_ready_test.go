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

func TestOnlyTheAdminListenerWaitsForKeysThatAllClientsNeed(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		flags []string
		want  int
	}{
		"only tokens": {nil, 503},
		"visitors":    {[]string{"--anonymous"}, 200},
		"cookies":     {[]string{"--backend-cookie", "sid", "--backend-url", "http://127.0.0.1:1/halley"}, 200},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				server := lone(t, append(test.flags, "--admin", "127.0.0.1:0", "--rules-file", testenv.OpenRules(t),
					"--jwt-jwks-file", "http://"+testenv.Addr(t)+"/keys", "--jwt-audience", "chat")...)
				time.Sleep(time.Minute)
				if got, body := server.get("/readyz"); got != test.want {
					t.Errorf("got %d %s from the admin listener, want %d", got, body, test.want)
				}
				response, err := newHTTPClient(t).Get(server.URL + "/readyz")
				if err != nil {
					t.Fatal(err)
				}
				response.Body.Close()
				if response.StatusCode != 200 {
					t.Errorf("got %d from the clients' port, want 200", response.StatusCode)
				}
			})
		})
	}
}
