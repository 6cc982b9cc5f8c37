package simcloud_test

import (
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// A client publishes over its WebSocket while the balancer stops, and the comet takes its time to end that WebSocket.
// What has gone before the balancer's close frame is delivered, and the rest is refused.
func TestStopAnswersLastWords(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comet := c.AddComets(1)[0]
		b := c.AddBalancer()
		speaker, listener := b.AddClient(client.WebSocket, nil), comet.AddClient(client.WebSocket, []string{"/news"})
		c.Settle()
		time.Sleep(time.Second) // a younger WebSocket is closed later

		// A lone WebSocket gets its close frame soon, and the comet has a second to answer it.
		comet.Freeze()
		results := make([]error, 50)
		var speaking sync.WaitGroup
		speaking.Go(func() {
			for i := range results {
				speaking.Go(func() { results[i] = speaker.Publish(c.Context(), "/news", bayeux.RawJSON(strconv.Itoa(i))) })
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(100 * time.Millisecond)
			comet.Heal()
		})
		b.Stop()
		speaking.Wait()
		time.Sleep(time.Second)

		var want, got []string
		for i, err := range results {
			var reply *client.ReplyError
			if !errors.As(err, &reply) || reply.Text != string(bayeux.ErrorNoComet) {
				want = append(want, strconv.Itoa(i))
			}
		}
		for _, m := range listener.Messages("/news") {
			got = append(got, string(m.Data))
		}
		if !slices.Equal(got, want) {
			c.Errorf("delivered: %v\nnot refused: %v", got, want)
		}
		if len(want) == 0 || len(want) == len(results) {
			c.Errorf("%d of %d were refused, so the close frame did not fall among them", len(results)-len(want), len(results))
		}
	})
}
