package oort

import (
	"context"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
)

// introductions is how many times the peers are announced within Config.ForgetAfter.
const introductions = 10

// announcePeersPeriodically sends the list of joined comets to each of them, until ctx ends. Without gossip, two comets that
// have forgotten each other during a long partition would otherwise stay apart.
func (c *Cloud) announcePeersPeriodically(ctx context.Context) {
	if c.members != nil {
		return
	}
	tick := time.Tick(max(c.cfg.ForgetAfter/introductions, time.Millisecond))
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		var urls []string
		c.mu.Lock()
		for _, l := range c.links {
			if l.state == Joined && l.goodbyeAt.IsZero() { // no others, since CometD never forgets
				urls = append(urls, l.peerURL)
			}
		}
		c.mu.Unlock()
		for list := range splitURLs(urls, maxBatchBytes/2) {
			request := client.PublishRequest(channelCloud, mustJSON(list))
			for _, url := range urls {
				_ = c.queueRequest(url, request) // it is repeated
			}
		}
	}
}
