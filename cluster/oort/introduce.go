package oort

import (
	"context"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
)

// introductions is how often comets are introduced within Config.ForgetAfter.
const introductions = 10

// keepIntroducing repeats the list of comets that a join has, until ctx ends. Two comets that have forgotten each other
// during a long cut would otherwise stay apart, unless gossip or their configuration names one to the other.
func (c *Cloud) keepIntroducing(ctx context.Context) {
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
			if l.state == Joined && l.goodbye.IsZero() { // no others, since CometD never forgets
				urls = append(urls, l.peerURL)
			}
		}
		c.mu.Unlock()
		for list := range splitURLs(urls, maxBatchBytes/2) {
			request := client.PublishRequest(channelCloud, mustJSON(list))
			for _, url := range urls {
				_ = c.queue(url, request) // it is repeated
			}
		}
	}
}
