package oort

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

func TestOnlyOldServersGetTheJoinAgain(t *testing.T) {
	for joinID, want := range map[string]int{"": 1, "java-1": 0} {
		synctest.Test(t, func(t *testing.T) {
			p := newJavaPeer(t)
			c, _ := runCloud(t, p, nil)
			checkJoins := func(when string, want int) {
				t.Helper()
				<-time.After(c.cfg.JoinRetry * 3 / 4)
				got := 0
				for len(p.got) > 0 {
					if m := <-p.got; m.Channel == channelJoin {
						got++
					}
				}
				if got != want {
					t.Errorf("id %q, %s: %d joins, want %d", joinID, when, got, want)
				}
			}
			p.shakes(c)
			c.PeerMessage("inbound", &bayeux.Message{Channel: channelJoin, Data: mustJSON(joinData{joinID, p.url()})})
			checkJoins("at first", 1)
			c.Interest("/chat", true)
			checkJoins("for a client's channel", 0)
			if _, err := c.Register(Component{Channels: []string{"/oort/objects/x"}}); err != nil {
				t.Fatal(err)
			}
			checkJoins("for a new component", want)
			c.RepeatJoin(p.url())
			checkJoins("asked too soon", 0)
			c.RepeatJoin(p.url())
			checkJoins("asked later", want)
		})
	}
}
