//go:build e2e && full

package webapp

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Only Tomcat can stop gracefully here. A user gets the response to an order that is under way then.
func TestApplicationRequestsOnTomcat(t *testing.T) {
	t.Parallel()
	user, home, b := keepLogins(t, "4.0")

	t.Log("a graceful stop during an order")
	meanwhile(t, func() { user.RequestSlowly(100) }, func() { stopGracefully(t, home, b) })
}

func stopGracefully(t *testing.T, server *peer.Webapp, b *cloud.Balancer) {
	defer server.Send("finish")
	testenv.Until(t, proc.Patience, "the server has the order", func() bool { return server.Times("slow") > 0 })
	if err := server.Send("stop-listening"); err != nil {
		t.Error(err)
	}
	testenv.Until(t, proc.Patience, "the server is down", func() bool { return strings.Contains(b.Log(), "connection_refused") })
}
