//go:build e2e

package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Clients of CometD and Faye are removed from one of two rooms by a request to another comet, and go on in the other room.
// There they meet a limit, which costs them only that publish.
func TestRemovedClientsKeepTheirOtherRooms(t *testing.T) {
	var banned atomic.Bool
	backend := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q struct {
			Data struct{ Cookie, Channel string }
		}
		json.NewDecoder(r.Body).Decode(&q)
		json.NewEncoder(w).Encode(map[string]any{"user": q.Data.Cookie, "expires_in": 3600, "allow": !banned.Load() || q.Data.Channel != "/rooms/1"})
	}))
	c := cloud.New(t)
	c.BackendSecret, c.APIToken = "whsec_"+strings.Repeat("A", 32), strings.Repeat("t", 32)
	args := []string{"--backend-url", backend.URL, "--backend-cookie", "login", "--anonymous", "--rules-file", c.File("rules.yaml", `rules:
  - {channel: /rooms/*, ask: [subscribe], who: authenticated}
  - {channel: /rooms/*, allow: [publish], who: authenticated, limit: {messages: 1, per: 1h}}
  - {channel: /**, allow: [subscribe, publish], who: anonymous}`)}
	home, other := c.Comet("home", args...), c.Comet("other", args...)
	w := wire.New(t, home.URL())
	publish := func(room, data string) {
		w.MustHandshake() // it never connects, so a session would expire while the clients start
		w.MustPublish(room, data)
	}
	hears := func(p *peer.Client, room, data string) {
		proc.Until(t, 3*proc.Patience, p.Name+" hears "+room, func() error {
			if p.Copies(room, data) > 0 {
				return nil
			}
			publish(room, data)
			return errors.New(events(p, 0))
		})
	}
	var all []*peer.Client
	for _, project := range []string{peer.JavaScript(), "faye"} {
		for _, transport := range []string{peer.WebSocket, peer.LongPolling} {
			p := peer.Start(t, peer.Options{Project: project, Transport: transport, URL: asBrowser(t, home.Listen, fmt.Sprint("user-", len(all)))})
			p.Subscribe("/rooms/1")
			p.Subscribe("/rooms/2")
			all = append(all, p)
		}
	}
	for _, p := range all {
		hears(p, "/rooms/1", "1")
		hears(p, "/rooms/2", "1")
	}

	banned.Store(true)
	api := wire.New(t, "http://"+other.Listen+"/halley/v1")
	api.Header.Set("Authorization", "Bearer "+c.APIToken)
	for i, p := range all {
		answer, err := api.Do(t.Context(), http.MethodDelete, fmt.Sprintf("/users/user-%d/subscriptions?channel=/rooms/1", i), "", nil)
		if err != nil || !strings.Contains(string(answer.Body), `"count":1`) {
			t.Fatalf("%s: %+v, %v", p.Name, answer, err)
		}
	}
	for _, p := range all {
		hears(p, "/rooms/2", "2")
		for _, want := range []string{"", "publish_limit"} {
			p.Publish("/rooms/3", "1", "ref"+want)
			if e := p.Published(proc.Patience, "ref"+want); e.OK != (want == "") || !strings.Contains(e.Error, want) {
				t.Errorf("%s: the publish gave %+v, want %q", p.Name, e, want)
			}
		}
		publish("/rooms/1", "3")
		hears(p, "/rooms/2", fmt.Sprintf("%q", p.Name))
		if p.Copies("/rooms/1", "3") > 0 {
			t.Errorf("%s is still in the room", p.Name)
		}
	}
}
