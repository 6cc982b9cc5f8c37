package presence_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// Each comet starts while the users of the one before are orphans, which must be neither lost nor handed on for ever.
func TestRollingRestarts(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		t := c.T
		comets, b := c.AddComets(3, withPresence(c)), c.AddBalancer()
		var stayers []string
		for i := range 6 {
			stayers = append(stayers, fmt.Sprint("user-", i))
			b.AddClient([]client.Transport{client.WebSocket, client.LongPolling}[i%2], []string{room, asking}, as(stayers[i]))
		}
		c.Settle()
		open(t, comets[0].Node(), "zoe", room)
		time.Sleep(settled)
		for i, began := 0, time.Now(); time.Since(began) < 2*linger; i++ {
			k := comets[i%len(comets)]
			k.Stop()
			k.Start()
			c.Settle()
			if since := time.Since(began); since < linger || since > linger+2*time.Second {
				if there := slices.Contains(usersOf(t, k.Node(), room), "zoe"); there != (since < linger) {
					t.Errorf("after %v, %s has zoe: %t", since, k.Name(), there)
				}
			}
			time.Sleep(settled)
		}
		// Comets end an orphan some milliseconds apart, so a client that moves just then is told of the leave by both.
		for _, k := range c.Clients {
			if p := pageOf(t, k); !slices.Equal(slices.Compact(p.left), []string{"zoe"}) || !slices.Equal(p.names(), stayers) {
				t.Errorf("%s has %q, and saw %q leave", k.Name(), p.names(), p.left)
			}
		}
	})
}

func TestTheCloudSplitsAndHeals(t *testing.T) {
	t.Parallel()
	for _, lasts := range []time.Duration{15 * time.Second, 35 * time.Second, 2 * time.Minute} {
		t.Run(lasts.String(), func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				t := c.T
				comets := c.AddComets(3, withPresence(c))
				var watchers, leavers []*tab
				for i, k := range comets {
					watchers = append(watchers, open(t, k.Node(), fmt.Sprint("stays-", i), room, asking))
					leavers = append(leavers, open(t, k.Node(), fmt.Sprint("leaves-", i), room))
				}
				time.Sleep(settled)
				comets[0].Swallow()
				for i, b := range leavers {
					must(t, b.Disconnect())
					open(t, comets[i].Node(), fmt.Sprint("comes-", i), room)
				}
				time.Sleep(lasts)
				comets[0].Heal()
				c.Settle()
				time.Sleep(2 * linger)
				for i, w := range watchers {
					if got := new(page).read(t, w.take()...).names(); fmt.Sprint(got) != "[comes-0 comes-1 comes-2 stays-0 stays-1 stays-2]" {
						t.Errorf("%s has %q", comets[i].Name(), got)
					}
				}
			})
		})
	}
}
