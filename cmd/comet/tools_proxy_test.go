package main

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestToolsWarnBeforeAProxySeesCredentials(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const url, warning = "http://comet.example/cometd", "warning: sending credentials unencrypted through the proxy"
		var running atomic.Pointer[command]
		var requests, unwarned atomic.Int32
		proxy := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			if c := running.Load(); c != nil && !strings.Contains(c.stderr.String(), warning) {
				unwarned.Add(1)
			}
			w.WriteHeader(http.StatusForbidden)
		})).URL
		for _, c := range []struct {
			env, args string
			warns     bool
		}{
			{"HALLEY_TOKEN=t", "pub --timeout=3s " + url + " /a 1", true},
			{"HALLEY_TOKEN=t", "sub --timeout=3s --transport=websocket " + url + " /a", true},
			{"HALLEY_API_TOKEN=t", "sub --api --timeout=3s " + url + " /a", true},
			{"HALLEY_API_TOKEN=t", "user " + url + " ann", true},
			{"", "health --login /login password=p " + url, true},
			{"", "pub --timeout=3s " + url + " /a 1", false},
			{"HALLEY_TOKEN=t", "pub --timeout=3s https://comet.example/cometd /a 1", false},
		} {
			requests.Store(0)
			unwarned.Store(0)
			running.Store(nil)
			tool := start(t, []string{c.env, "HTTP_PROXY=" + proxy, "HTTPS_PROXY=" + proxy}, nil, strings.Fields(c.args)...)
			running.Store(tool)
			tool.wait()
			warnings := strings.Count(tool.stderr.String(), warning)
			isWarnedOnceInTime := warnings == 1 && unwarned.Load() == 0
			if requests.Load() == 0 || (c.warns && !isWarnedOnceInTime) || (!c.warns && warnings > 0) {
				t.Errorf("%s %s: %d requests reached the proxy, %d before a warning:\n%s", c.env, c.args, requests.Load(), unwarned.Load(), tool.stderr)
			}
		}
	})
}
