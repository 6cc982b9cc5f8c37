package oort

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestBatchesAreCutInOrder(t *testing.T) {
	var reqs []client.Request
	for i := range 1000 {
		reqs = append(reqs, client.SubscribeRequest(fmt.Sprintf("/channel/%d", i)))
	}
	reqs = append(reqs, client.PublishRequest("/big", mustJSON(strings.Repeat("x", 2*maxBatchBytes))))
	reqs = append(reqs, client.PublishRequest(channelJoin, "{}"))
	var back []string
	n := 0
	for b := range splitBatches(reqs) {
		n++
		size := 0
		for _, r := range b {
			size += requestBytes + len(r.Channel) + len(r.Data)
			back = append(back, r.Channel+strings.Join(r.Subscription, ""))
		}
		if size > maxBatchBytes && len(b) > 1 {
			t.Errorf("a batch of %d requests has %d bytes", len(b), size)
		}
	}
	var want []string
	for _, r := range reqs {
		want = append(want, r.Channel+strings.Join(r.Subscription, ""))
	}
	if !slices.Equal(back, want) {
		t.Error("order or number of requests changed")
	}
	if n < 6 || n > 12 {
		t.Errorf("%d batches", n)
	}
	for b := range splitBatches(reqs) {
		if len(b) == 0 {
			t.Error("an empty batch")
		}
		break // an iterator that is left must stop
	}
}

func TestSplitURLs(t *testing.T) {
	var got [][]string
	for p := range splitURLs([]string{"aaaa", "bbbb", "cccc"}, 14) {
		got = append(got, p)
	}
	if len(got) != 2 || len(got[0]) != 2 || len(got[1]) != 1 {
		t.Errorf("got %v", got)
	}
	n := 0
	for p := range splitURLs(nil, 14) {
		n++
		if string(mustJSON(p)) != "[]" {
			t.Errorf("an empty list is %s", mustJSON(p))
		}
	}
	if n != 1 {
		t.Errorf("%d pieces of an empty list", n)
	}
}

func TestChangesComeInBatches(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	l := c.joinedLink(urlB, "id-b")
	for i := range 1000 {
		c.Interest(fmt.Sprintf("/channel/%d", i), true)
	}
	total, rounds := 0, 0
	for {
		said := answer(t, l)
		if len(said) == 0 {
			break
		}
		total += len(said)
		rounds++
	}
	if total != 1000 || rounds < 2 {
		t.Errorf("%d changes in %d batches", total, rounds)
	}
}

func TestOnlyOldServersGetTheJoinAgain(t *testing.T) {
	for joinID, want := range map[string]int{"": 1, "java-1": 0} {
		testenv.Run(t, func(t *testing.T) {
			p := newJavaPeer(t)
			c, _ := runCloud(t, p, nil)
			checkJoins := func(when string, want int) {
				t.Helper()
				time.Sleep(c.cfg.JoinRetry * 3 / 4) // virtual time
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
