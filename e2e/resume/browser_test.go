//go:build e2e

package resume

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
)

// Pages of another origin load halley.js through the balancer. They go on where they were after a kill, and after they
// were left and loaded again.
func TestPages(t *testing.T) {
	t.Parallel()
	const origin = "http://localhost:8099" // the browser is given its pages; nothing listens there
	h := peer.StartBrowser(t)
	s := newSite(t, []string{"--origins", origin, "--max-interval", "2m"}, []string{"--origins", origin})
	pages := []peer.Options{
		{Project: peer.JavaScript(), Transport: peer.WebSocket, Reload: true},
		{Project: peer.JavaScript(), Transport: peer.LongPolling, Reload: true, Ack: true},
		{Project: peer.JavaScript(), Transport: peer.CallbackPolling},
		{Project: "faye", Transport: peer.CallbackPolling},
	}
	var all []subscriber
	for _, o := range pages {
		o.URL, o.Page, o.Resume = s.front.URL(), origin, true
		all = append(all, subscribe(t, h, o, "/orders/**"))
	}
	l := newLedger(t, s.publishing.URL())
	l.reaches(all, "/orders/eu")
	for _, page := range all {
		page.Leave()
	}
	l.publish("/orders/eu")
	l.publish("/orders/us")
	for i, page := range all {
		if page.Return("/orders/**"); pages[i].Project == "faye" {
			page.Subscribe("/orders/**")
		}
	}
	l.audit(all)
	for i, page := range all {
		sessions := map[string]bool{}
		for _, e := range page.All() {
			if e.Event == "handshake" && e.OK {
				sessions[e.ClientID] = true
			}
		}
		if kept := len(sessions) == 1; kept != pages[i].Reload {
			t.Errorf("%s had %d sessions", page.Name, len(sessions))
		}
	}

	victim := s.nextComet()
	newSessions(all, func() {
		victim.Kill()
		l.publish("/orders/eu")
	})
	l.audit(all)
}
