package main

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/internal/test/memnet"
)

// status --watch survives a restart of the balancer. Not parallel, since it replaces http.DefaultClient.
func TestWatchWaitsForTheBalancer(t *testing.T) {
	defer func(c *http.Client) { http.DefaultClient = c }(http.DefaultClient)
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(time.Millisecond)
		http.DefaultClient = &http.Client{Transport: &http.Transport{DialContext: network.Host("operator").DialContext}}
		ln, err := network.Host("balancer").Listen(":80")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		asked := 0
		admin := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch asked++; asked {
			case 1, 3:
				if err := json.NewEncoder(w).Encode(overview{Now: time.Now()}); err != nil {
					t.Error(err)
				}
			case 2:
				w.WriteHeader(http.StatusBadGateway)
			default:
				cancel()
			}
		})}
		go admin.Serve(ln)
		a := &adminClient{addr: "balancer:80"}
		var out strings.Builder
		if err := watchOverview(ctx, a, &out); err != nil || strings.Count(out.String(), "no comets") != 2 || strings.Count(out.String(), "HTTP status 502") != 1 {
			t.Errorf("%v\n%s", err, out.String())
		}
		admin.Close()
		if err := watchOverview(t.Context(), a, &out); err == nil {
			t.Error("a balancer that was never there is waited for")
		}
	})
}
