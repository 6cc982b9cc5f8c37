package main

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const readyLine = "The cluster is ready. Open http://127.0.0.1:9000 in your browser.\n"

func TestDemoPageIsAnnouncedOnceTheCometsAreThere(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		up := balancer.CometStatus{LetsUsersIn: true, Store: "up"}
		steps := []struct {
			comets []balancer.CometStatus
			lasts  time.Duration
			want   string
		}{
			{nil, time.Minute, ""},
			{[]balancer.CometStatus{{Store: "up"}, {LetsUsersIn: true, Store: "down"}}, time.Minute, ""},
			{[]balancer.CometStatus{up}, 4500 * time.Millisecond, ""},
			{[]balancer.CometStatus{up, up}, 4500 * time.Millisecond, ""},
			{[]balancer.CometStatus{up, up, {}}, time.Second, readyLine},
			{[]balancer.CometStatus{up}, time.Minute, readyLine},
		}
		var mu sync.Mutex
		var comets []balancer.CometStatus
		var out safeBuffer
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go announceDemoPage(ctx, &out, "http://127.0.0.1:9000", func() []balancer.CometStatus {
			mu.Lock()
			defer mu.Unlock()
			return comets
		})
		for i, step := range steps {
			mu.Lock()
			comets = step.comets
			mu.Unlock()
			time.Sleep(step.lasts)
			if got := out.String(); got != step.want {
				t.Errorf("after step %d, got %q, want %q", i, got, step.want)
			}
		}
	})
}

func TestDemoURLNeedsTheDemoPage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		args := []string{"--listen", "127.0.0.1:0", "--comets", fakeComet(t)}
		const url, page = "--demo-url=http://127.0.0.1:9000", "--demo-page"
		for flags, want := range map[string]bool{url + " " + page: true, url: false, page: false} {
			c := start(t, nil, append(strings.Fields(flags), args...)...)
			time.Sleep(time.Minute)
			if status := c.end(t); status != 0 || strings.Contains(c.stderr.String(), "The cluster is ready") != want {
				t.Errorf("%s: got status %d and\n%s\nwant status 0, and the line: %t", flags, status, &c.stderr, want)
			}
		}
	})
}

func TestDemoURLMustBeAWebAddress(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"127.0.0.1:8080", "not a URL", "http://a\nb"} {
		if status, _, said := runProgram(t, nil, "--comets", "http://127.0.0.1:1", "--demo-url", text); status != 2 || !strings.Contains(said, "--demo-url") {
			t.Errorf("%q: got status %d and %q, want status 2 and the setting's name", text, status, said)
		}
	}
}
