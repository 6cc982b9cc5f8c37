package simcloud_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Durable channels are turned on, changed, moved to another store and turned off, one comet at a time. Meanwhile the
// clients of the other comets publish and get everything once. So does one that comes as soon as its comet has started.
func TestDurableRollingRestarts(t *testing.T) {
	testenv.LongSimulation(t)
	var another *memstore.Log // made in the bubble that uses it
	for name, change := range map[string]struct {
		from, to func(*simcloud.CometConfig)
		old, new comet.Mismatch // what comets with the old and the new settings see in each other
	}{
		"on":       {simcloud.Durable(), simcloud.Durable("/a/**"), "", "no_store"},
		"off":      {simcloud.Durable("/a/**"), simcloud.Durable(), "no_store", ""},
		"patterns": {simcloud.Durable("/a/*", "/c"), simcloud.Durable("/b/**", "/c"), "other_channels", "other_channels"},
		"the same": {simcloud.Durable("/a/**"), simcloud.Durable("/a/1", "/a/**"), "", ""},
		"store": {simcloud.Durable("/a/**"), func(cfg *simcloud.CometConfig) {
			if another == nil {
				another = memstore.New()
			}
			cfg.Server.DurableChannels, cfg.Server.Store = []string{"/a/**"}, another.Conn()
		}, "other_store", "other_store"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				setting := change.from
				comets := c.AddComets(3, func(cfg *simcloud.CometConfig) { setting(cfg) })
				setting = change.to
				for i, k := range comets {
					restartAmidTraffic(c, k)
					if i == 0 {
						time.Sleep(2 * time.Second)
						reports(c, k, 2, change.new)
						reports(c, comets[1], 1, change.old)
					}
				}
				for _, k := range comets {
					if info := k.Server.InspectStore(); len(info.Channels) > 0 && (!info.Agreed || len(info.Comets) != 2) {
						c.Errorf("in the end, %s says %+v", k.Name(), info)
					}
				}
			})
		})
	}
}

func restartAmidTraffic(c *simcloud.Cloud, restarted *simcloud.Comet) {
	channels := []string{"/a/1", "/b/1", "/c"}
	var publishers, subscribers []*simcloud.Client
	for _, k := range c.Comets {
		if k != restarted {
			publishers = append(publishers, k.AddClient(client.WebSocket, []string{"/**"}))
			subscribers = append(subscribers, k.AddClient(client.WebSocket, channels, simcloud.Resume))
		}
	}
	c.Settle()
	var ledgers []*simcloud.Ledger
	for _, channel := range channels {
		ledgers = append(ledgers, c.Publish(channel, 50*time.Millisecond, publishers...))
	}
	restarted.Stop()
	restarted.Start()
	late := restarted.AddClient(client.WebSocket, []string{"/**"})
	c.Until("a client of the restarted comet has subscribed", late.Ready)
	var before []int
	for _, l := range ledgers {
		before = append(before, len(l.Confirmed())+len(publishers)) // each may have one under way
	}
	own := c.Publish("/a/2", 50*time.Millisecond, late)
	time.Sleep(500 * time.Millisecond)
	for _, l := range append(ledgers, own) {
		l.Stop()
	}
	for i := range channels {
		gotOnce(c, ledgers[i], ledgers[i].Confirmed()[before[i]:], late)
		gotOnce(c, ledgers[i], ledgers[i].Confirmed(), append(publishers, subscribers...)...)
	}
	gotOnce(c, own, own.Confirmed(), append(publishers, late)...)
	for _, k := range c.Clients {
		k.Stop()
	}
}

// gotOnce checks that the clients have got what they must, and nothing twice.
func gotOnce(c *simcloud.Cloud, l *simcloud.Ledger, must []bayeux.RawJSON, clients ...*simcloud.Client) {
	c.Helper()
	if len(must) == 0 {
		c.Fatal("nothing was confirmed")
	}
	for _, k := range clients {
		times := map[bayeux.RawJSON]int{}
		for _, data := range l.Received(k) {
			if times[data]++; times[data] > 1 {
				c.Fatalf("%s got %s twice", k.Name(), data)
			}
		}
		for _, data := range must {
			if times[data] == 0 {
				c.Fatalf("%s has missed %s", k.Name(), data)
			}
		}
	}
}

// reports checks that a comet's status, metric and log show a mismatch with so many comets, or none at all.
func reports(c *simcloud.Cloud, k *simcloud.Comet, comets int, why comet.Mismatch) {
	c.Helper()
	if why == "" {
		comets = 0
	}
	var status, metric, logged int
	for _, other := range k.Server.InspectStore().Comets {
		if other.Mismatch != "" && (why == "" || other.Mismatch == why) {
			status++
		}
	}
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(k.Server.Collector())
	families, err := registry.Gather()
	if err != nil {
		c.Fatal(err)
	}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			if family.GetName() == "halley_comet_store_mismatches" && (why == "" || m.GetLabel()[0].GetValue() == string(why)) {
				metric += int(m.GetGauge().GetValue())
			}
		}
	}
	for _, e := range c.Logs.FilterMessageSnippet("a linked comet").All() {
		if strings.HasPrefix(e.LoggerName, k.Name()) && (why == "" || e.ContextMap()["reason"] == string(why)) {
			logged++
		}
	}
	if got := []int{status, metric, logged}; !slices.Equal(got, []int{comets, comets, comets}) {
		c.Errorf("%s: status, metric and log show %v comets with %q, want %d", k.Name(), got, why, comets)
	}
}

// The others cannot know which store such a comet has, and it reaches the store after they do.
func TestCometStartsWhileTheStoreIsAway(t *testing.T) {
	for _, name := range []string{"the same store", "another store"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				first, log := c.AddComets(1, simcloud.Durable("/orders"))[0], c.Store
				if name == "another store" {
					time.Sleep(time.Second)
					log = memstore.New()
				}
				way := log.Conn()
				way.SetCut(true)
				second := c.AddComets(1, simcloud.Durable("/orders"), func(cfg *simcloud.CometConfig) { cfg.Server.Store = way })[0]
				publisher := first.AddClient(client.WebSocket, nil)
				plain := second.AddClient(client.LongPolling, []string{"/**"})
				resuming := second.AddClient(client.WebSocket, []string{"/orders"}, simcloud.Resume)
				c.Settle()
				orders := c.Publish("/orders", 100*time.Millisecond, publisher)
				time.Sleep(5 * time.Second)
				way.SetCut(false)
				time.Sleep(2 * time.Second)
				from := 0
				if log != c.Store {
					from = len(orders.Confirmed()) // from when it is known, they are forwarded
					reports(c, first, 1, "other_store")
				}
				time.Sleep(time.Second)
				orders.Stop()
				gotOnce(c, orders, orders.Confirmed()[from:], plain, resuming)
			})
		})
	}
}

// A publish waits for the store when its comet is told to stop.
func TestCometStopsWhileAPublishWaitsForTheStore(t *testing.T) {
	for name, back := range map[string]time.Duration{"the store returns": 2 * time.Second, "it stays away": time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				durable := c.AddComets(1, simcloud.Durable("/orders"), func(cfg *simcloud.CometConfig) {
					if back > time.Minute {
						cfg.DrainTimeout = time.Second // less than a publish waits
					}
				})[0]
				subscriber := c.AddComets(1)[0].AddClient(client.WebSocket, []string{"/orders"})
				publisher := durable.AddClient(client.LongPolling, nil)
				c.Settle()
				c.Store.SetDown(true)
				defer time.AfterFunc(back, func() { c.Store.SetDown(false) }).Stop()
				result := make(chan error, 1)
				go func() { result <- publisher.Publish(c.Context(), "/orders", "1") }()
				time.Sleep(100 * time.Millisecond)
				durable.Stop() // which fails the test if it ends with an error
				err := <-result
				time.Sleep(time.Second)
				got := len(subscriber.Messages("/orders"))
				if back < time.Minute && (err != nil || got != 1) {
					c.Errorf("publish: %v; the comet without the store got %d messages", err, got)
				}
				if back > time.Minute && !strings.Contains(fmt.Sprint(err), string(bayeux.ErrorStoreTimeout)) {
					c.Errorf("publish: %v", err)
				}
			})
		})
	}
}
