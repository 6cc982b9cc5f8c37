package presence_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/simcloud"
)

// A link that is cut loses the messages of all channels.
func TestABurstFitsASmallQueue(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		t := c.T
		comets := c.AddComets(2, withPresence(c), func(cfg *simcloud.CometConfig) { cfg.Server.MaxQueue = 10 })
		b := open(t, comets[0].Node(), "")
		must(t, b.subscribe(room))
		for i := range 1000 {
			must(t, comets[0].Seti().Associate(fmt.Sprint("user-", i), b.Session()))
		}
		time.Sleep(linger / 2)
		if n, cuts := len(usersOf(t, comets[1].Node(), room)), c.Logs.FilterMessageSnippet("queue is full").All(); n != 1000 || len(cuts) > 0 {
			t.Errorf("%d users are known, after %v", n, cuts)
		}
	})
}

func TestAHandoverFitsASmallQueue(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		t := c.T
		small := func(cfg *simcloud.CometConfig) { cfg.Server.MaxQueue = 10 }
		old := c.AddComets(1, withPresence(c), small)[0]
		for i := range 5000 { // each time takes a message of its own
			old.Node().Presence().Orphan(room, fmt.Sprint("user-", i), linger-time.Duration(i)*time.Microsecond)
		}
		young := c.AddComets(1, withPresence(c), small)[0]
		if n, cuts := len(usersOf(t, young.Node(), room)), c.Logs.FilterMessageSnippet("queue is full").All(); n == 0 || len(cuts) > 0 {
			t.Errorf("%d users are known, after %v", n, cuts)
		}
	})
}
