//go:build e2e && full

package webapp

import (
	"strings"
	"testing"
	"time"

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

// Without its users' errors, the balancer would wait until the server has failed its checks for 5 s.
func TestUndeployedApplicationLosesItsClientsAtOnce(t *testing.T) {
	proc.NeedMachine(t)
	pair := peer.StartWebappPair(t, peer.WebappOptions{Generation: "4.0", Secret: "secret", Timeout: time.Second})
	b := cloud.New(t).StaticBalancer("balancer", []string{pair[0].Origin(), pair[1].Origin() + " backup"}, "--path", peer.WebappPath)
	awaitTwoHealthy(t, b)
	marks := map[*peer.Client]int{}
	for _, transport := range []string{"long-polling", "websocket"} {
		client := peer.Start(t, peer.Options{Project: peer.JavaScript(), URL: "http://" + b.Listen + peer.WebappPath, Transport: transport})
		client.Connected(proc.Patience, 0)
		marks[client] = client.Mark()
	}
	transitionsTo := func(state string) float64 {
		return b.Counter("halley_balancer_comet_transitions_total", `state="`+state+`"`)
	}
	before := transitionsTo("suspect")
	if err := pair[0].Send("undeploy"); err != nil {
		t.Fatal(err)
	}
	testenv.Until(t, proc.Patience, "a check has failed", func() bool { return transitionsTo("suspect") > before })
	began := time.Now()
	testenv.Until(t, proc.Patience, "the server is down", func() bool { return transitionsTo("down") > 0 })
	if took := time.Since(began); took > 4500*time.Millisecond {
		t.Errorf("the server was marked down after %v, want that at its clients' next retry", took)
	}
	for client, mark := range marks {
		session := client.Handshaken(proc.Patience, mark).ClientID
		if pair[1].Control("has-session", session) != "true" {
			t.Errorf("%s has no session at the other server", client.Name)
		}
	}
}
