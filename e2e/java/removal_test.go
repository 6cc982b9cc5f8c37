//go:build e2e

package java

import (
	"net/http"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
)

// On a WebSocket, CometD's Java client discards the notice of a removal. Its reader must not just stop getting messages.
func TestResumeAfterRemoval(t *testing.T) {
	t.Parallel()
	h, s := peer.StartJavaHost(t, *resumeVariant), newDurableSite(t)
	all := s.openClients(h, s.comet.URL(), time.Hour)
	underTraffic(s, all, func() {
		// The rules still allow the channel, so each client subscribes again.
		throughNewSessions(s, all, func() { s.removeAnnFrom("/orders/eu") })
	})
}

func (s *durableSite) removeAnnFrom(channel string) {
	url := "http://" + s.comet.Listen + "/halley/v1/users/ann/subscriptions?channel=" + channel
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodDelete, url, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+s.APIToken)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		s.t.Fatalf("remove ann from %s: %s", channel, res.Status)
	}
}
