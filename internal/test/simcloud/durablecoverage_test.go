package simcloud_test

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// Nobody subscribes, and the comet without a store notes nothing. The others do it in its place.
func TestLinkedCometWithoutAStore(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		durable := c.AddComets(1, simcloud.Durable("/a/**", "/b"))[0]
		plain := c.AddComets(1, func(cfg *simcloud.CometConfig) { cfg.Server.Store = nil })[0]
		publisher := plain.AddClient(client.WebSocket, nil)
		c.Settle()
		expect := func(what, channel string, want resume.Reason, meanwhile func()) {
			c.Helper()
			time.Sleep(5 * time.Second)
			position := durable.Server.InspectStore().End
			meanwhile()
			time.Sleep(5 * time.Second)
			if h, err := durable.Server.History(c.Context(), channel, position, 1); h.Gap != want || err != nil {
				c.Errorf("%s: gap %q, %v; want %q", what, h.Gap, err, want)
			}
		}
		publish := func() {
			if err := publisher.Publish(c.Context(), "/a/1", "1"); err != nil {
				c.Fatal(err)
			}
		}
		restart := func() { durable.Stop(); durable.Start(); c.Settle() }
		expect("a message", "/a/1", resume.NotDurable, publish)
		expect("on another pattern", "/b", "", publish)
		expect("after the last subscriber", "/b", resume.NotDurable, func() {
			subscriber := durable.AddClient(client.WebSocket, []string{"/b"})
			c.Settle()
			subscriber.Stop()
			time.Sleep(time.Second)
			if err := publisher.Publish(c.Context(), "/b", "1"); err != nil {
				c.Fatal(err)
			}
		})
		expect("while nobody watched", "/a/1", resume.NotDurable, restart)
		c.AddComets(1, simcloud.Durable("/a/**", "/b"))
		expect("while another comet watched", "/a/1", "", restart)
	})
}
