package simcloud_test

import (
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func mustHaveOneSession(c *simcloud.Cloud, clients []*simcloud.Client) {
	c.Helper()
	for _, k := range clients {
		if n := k.Handshakes(); n != 1 {
			c.Errorf("%s has had %d sessions, want 1", k.Name(), n)
		}
	}
}

// Until the next message, comets that start after the store have a higher position than those from before.
func TestSessionsMoveAtAQuietSiteAfterTheStoreHasRestarted(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comets := c.AddComets(2, simcloud.Durable("/orders"))
		c.AddBalancer()
		subscribers := append(c.AddClients(2, "/orders"), c.AddResumingClients(2, "/orders")...)
		for _, order := range [][]*simcloud.Comet{comets, {comets[1], comets[0]}} {
			for _, k := range order {
				c.Store.Skip()
				k.Stop()
				k.Start()
				c.Settle()
			}
		}
		orders := c.Publish("/orders", 100*time.Millisecond, subscribers[0])
		time.Sleep(time.Second)
		orders.Stop()
		gotOnce(c, orders, orders.Confirmed(), subscribers...)
		orders.CheckPromise(subscribers[2:]...)
		mustHaveOneSession(c, subscribers)
	})
}

// The log has moved to a store that the comets reach only after a restart.
func TestRollingRestartOfStrandedCometsLosesNothing(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comets := c.AddComets(3, simcloud.Durable("/orders"))
		c.AddBalancer()
		subscribers := append(c.AddClients(3, "/orders"), c.AddResumingClients(3, "/orders")...)
		orders := c.Publish("/orders", 500*time.Millisecond, c.AddClients(3)...)
		time.Sleep(2 * time.Second)
		for _, k := range comets {
			k.Store.Strand()
		}
		time.Sleep(2 * time.Second)
		comets[2].Store.SetCut(true) // as if the old store was stopped already
		for _, k := range comets {
			k.Stop()
			k.Start()
			time.Sleep(20 * time.Second)
		}
		before := len(orders.Confirmed())
		c.Until("publishes are confirmed again", func() bool { return len(orders.Confirmed()) > before })
		orders.Stop()
		gotOnce(c, orders, orders.Confirmed(), subscribers...)
		mustHaveOneSession(c, subscribers)
	})
}

func TestForgottenCometHoldsUpTheOthersOnlyForAWhile(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comets := c.AddComets(2, simcloud.Durable("/orders"))
		publisher := comets[0].AddClient(client.WebSocket, nil)
		c.Settle()
		comets[1].Store.Strand()
		time.Sleep(14 * time.Minute)
		if err := publisher.Publish(c.Context(), "/orders", "1"); err == nil || len(steppedBack(c)) > 0 {
			c.Errorf("got the error %v, and %d comets have stepped back; want that all wait", err, len(steppedBack(c)))
		}
		time.Sleep(90 * time.Second)
		if err := publisher.Publish(c.Context(), "/orders", "2"); err != nil || !slices.Equal(steppedBack(c), comets[1:]) {
			c.Errorf("got the error %v, and %d comets have stepped back; want that the stranded one has", err, len(steppedBack(c)))
		}
	})
}
