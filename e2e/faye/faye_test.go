//go:build e2e

// Package faye tests our comet with the unmodified client of Faye, a Bayeux client of another
// family, in Node. Its other transports want a browser: see e2e/browser.
package faye

import (
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/matrix"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

func TestMain(m *testing.M) { proc.MainWithSlots(m) }

func TestMatrix(t *testing.T) {
	var all []matrix.Kind
	for _, transport := range []string{peer.WebSocket, peer.LongPolling} {
		all = append(all, matrix.Kind{
			Options: peer.Options{Project: "faye", Transport: transport}, Start: peer.Start,
			// It listens for the end of an answer only, in Node.
			Waits: transport == peer.LongPolling,
		})
	}
	matrix.Run(t, all...)
}

// Of all names that a comet accepts, Faye's client gets those that it can take, and lives on.
func TestEveryCharacterOfAName(t *testing.T) {
	m := cloud.New(t).Comet("comet-1")
	faye := peer.Start(t, peer.Options{Project: "faye", URL: m.URL(), Transport: peer.WebSocket})
	faye.Subscribe("/rooms/**")
	faye.Subscribed(proc.Patience, 0, "/rooms/**")
	publisher := wire.New(t, m.URL())
	publisher.MustHandshake()
	for c := range rune(256) {
		if name := "/rooms/a" + string(c); bayeux.ValidChannel(name) {
			publisher.MustPublish(name, "1")
		}
	}
	faye.Message(proc.Patience, 0, "/rooms/a~", "1")
	if got, want := faye.Times("message"), 26+26+10+len("-_!~()$@/"); got != want {
		t.Errorf("%d messages, want %d", got, want)
	}
}
