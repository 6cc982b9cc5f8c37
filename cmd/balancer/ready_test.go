package main

import (
	"net/http"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestReadinessWaitsForTheFirstServer(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		joins       bool
		serverAfter time.Duration // 0: never
		want        time.Duration
	}{
		"without join":    {want: 0},
		"with no server":  {joins: true, want: 35 * time.Second},
		"with a late one": {joins: true, serverAfter: 10 * time.Second, want: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				admin, server := testenv.Addr(t), testenv.Addr(t)
				args := []string{"--listen", testenv.Addr(t), "--admin", admin, "--comets", "http://" + server, "--gossip", testenv.Addr(t)}
				if c.joins {
					args = append(args, "--join", testenv.Addr(t))
				}
				began := time.Now()
				start(t, nil, args...)
				web := &http.Server{Handler: fakeServer(t).Config.Handler}
				if c.serverAfter > 0 {
					time.AfterFunc(c.serverAfter, func() { web.Serve(testenv.ListenAt(t, server)) })
				}
				isReady := func() bool {
					time.Sleep(100 * time.Millisecond)
					return status(t, "http://"+admin+"/readyz") == http.StatusOK
				}
				for !isReady() && time.Since(began) < time.Minute {
				}
				if took := time.Since(began); took < c.want || took > c.want+3*time.Second {
					t.Errorf("ready after %v, want %v", took, c.want)
				}
				web.Close()
				for range 400 {
					if !isReady() {
						t.Fatalf("no longer ready after %v, when the server has gone", time.Since(began))
					}
				}
			})
		})
	}
}
