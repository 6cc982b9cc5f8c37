package oort

import (
	"fmt"
	"strings"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestRefusedArrayCostsOnlyTheRefusedChannel(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		p := newJavaPeer(t)
		p.advice = "{}"
		p.refuseIf(func(m *bayeux.Message) string {
			if strings.Contains(string(m.Subscription), `"/b"`) {
				return "403::denied"
			}
			return ""
		})
		cfg := client.DefaultConfig(p.url())
		cfg.Dial = p.ours.DialContext
		cfg.Proxy = nil
		cl, err := client.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan error)
		go func() { ended <- cl.Run(t.Context()) }()
		t.Cleanup(func() { <-ended })
		eventually(t, func() bool { return cl.ClientID() != "" })

		channels := []string{"/a", "/b", "/c"}
		c, _ := newTestCloud(t, func(cfg *Config) { cfg.Channels = channels })
		l := c.joinedLink(p.url(), "java-1")
		if _, err := l.sendRequests(t.Context(), cl, l.session, []client.Request{client.SubscribeRequest(channels...)}); err != nil {
			t.Fatal(err)
		}
		got := []subscription{l.subscriptions["/a"], l.subscriptions["/b"], l.subscriptions["/c"]}
		equal(t, "subscriptions", got, []subscription{subscriptionConfirmed, subscriptionDenied, subscriptionConfirmed})
	})
}

func TestMergedJoinKeepsItsOrder(t *testing.T) {
	var channels, got []string
	for i := range 10_000 {
		channels = append(channels, fmt.Sprint("/users/", i))
	}
	merged := mergeSubscribes(append(subscribeEach(channels), client.PublishRequest(channelJoin, "{}")))
	for _, r := range merged {
		got = append(got, r.Subscription...)
	}
	equal(t, "channels", got, channels)
	if last := merged[len(merged)-1].Channel; len(merged) != 10 || last != channelJoin {
		t.Errorf("%d requests end with %s, want 10 that end with the join", len(merged), last)
	}
}
