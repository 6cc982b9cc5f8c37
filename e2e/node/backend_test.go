//go:build e2e

package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// asBrowser returns a URL whose requests reach target with what a browser adds for a user who is logged in.
func asBrowser(t *testing.T, target, user string) string {
	return testenv.Serve(t, &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: target})
			r.Out.Header.Set("Origin", "http://"+target)
			r.Out.AddCookie(&http.Cookie{Name: "login", Value: user})
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}).URL + cloud.Path
}

// Clients of CometD and Faye first meet a backend that is down, and then one that fails at subscribes. They keep their
// pace, and all are subscribed when it works. Then their comet is killed, and their cookies count at the other one.
func TestClientsOutlastTheBackend(t *testing.T) {
	proc.Slow(t)
	var failing atomic.Value // the type of request
	failing.Store("handshake")
	var failedFor sync.Map // by user; only a subscribe names one
	backend := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q struct {
			Type string
			Data struct{ Cookie, User string }
		}
		if json.NewDecoder(r.Body).Decode(&q) != nil || q.Type == failing.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			failedFor.Store(q.Data.User, true)
		}
		json.NewEncoder(w).Encode(map[string]any{"user": q.Data.Cookie, "expires_in": 3600, "allow": true, "data": q.Data.User})
	}))
	c := cloud.New(t)
	c.BackendSecret = "whsec_" + strings.Repeat("A", 32)
	args := []string{"--backend-url", backend.URL, "--backend-cookie", "login", "--backend-channels", "/service/me", "--anonymous",
		"--rules-file", c.File("rules.yaml", `rules:
  - {channel: /rooms/*, ask: [subscribe], who: authenticated}
  - {channel: /**, allow: [publish], who: anyone}`)}
	first := c.Comet("comet-1", args...)
	b := c.Balancer("balancer")
	b.Covers(first)

	rooms := []string{"/rooms/1", "/rooms/2", "/rooms/3"}
	var all []*peer.Client
	for _, project := range []string{peer.JavaScript(), "faye"} {
		for _, transport := range []string{peer.WebSocket, peer.LongPolling} {
			p := peer.Start(t, peer.Options{Project: project, Transport: transport, URL: asBrowser(t, b.Listen, fmt.Sprint("user-", len(all)))})
			for _, room := range rooms {
				p.Subscribe(room)
			}
			all = append(all, p)
		}
	}
	// paced waits until each client has had two handshakes refused. least is the shortest pause of any, in ms.
	paced := func(least int64) {
		for _, p := range all {
			var times []int64
			proc.Until(t, 3*proc.Patience, p.Name+" tries again", func() error {
				times = nil
				for _, e := range p.All() {
					if e.Event == "handshake" && strings.Contains(e.Error, "backend_unavailable") {
						times = append(times, e.At)
					}
				}
				if len(times) < 2 {
					return errors.New(events(p, 0))
				}
				return nil
			})
			for i := 1; i < len(times); i++ {
				if pause := times[i] - times[i-1]; pause < least {
					t.Errorf("%s handshakes again after %d ms", p.Name, pause)
				}
			}
		}
	}
	served := func(at *cloud.Comet) {
		w := wire.New(t, at.URL())
		for _, p := range all {
			for _, room := range rooms {
				proc.Until(t, 3*proc.Patience, p.Name+" hears "+room, func() error {
					if data := fmt.Sprintf("%q", at.Listen); p.Copies(room, data) == 0 {
						w.MustHandshake()
						w.MustPublish(room, data)
						return errors.New(events(p, 0))
					}
					return nil
				})
			}
		}
	}
	paced(400) // Faye's client has its own pause, which these tests set to half a second
	failing.Store("subscribe")
	for i, p := range all {
		proc.Until(t, 3*proc.Patience, p.Name+" subscribes in vain", func() error {
			failed := func(e peer.Event) bool { return e.Event == "subscribed" && !e.OK } // Faye's client is not told
			if _, asked := failedFor.Load(fmt.Sprint("user-", i)); !asked && !slices.ContainsFunc(p.All(), failed) {
				return errors.New(events(p, 0))
			}
			return nil
		})
	}
	failing.Store("")
	served(first)

	second := c.Comet("comet-2", args...)
	b.Covers(first, second)
	first.Kill()
	served(second)
	for i, p := range all[:2] {
		if e := p.Call(proc.Patience, "me", "{}", "me"); !e.OK || string(e.Data) != fmt.Sprintf(`"user-%d"`, i) {
			t.Errorf("%s: the call gave %+v", p.Name, e)
		}
	}
}
