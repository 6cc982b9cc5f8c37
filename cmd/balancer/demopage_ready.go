package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/sleep"
)

// The balancer does not know how many comets there will be. It takes the cluster for complete once their number has
// stayed the same for clusterSettleTime. On a busy machine, Docker starts them two or three seconds apart.
const (
	clusterSettleTime   = 5 * time.Second
	clusterPollInterval = 100 * time.Millisecond
)

// announceDemoPage prints one line with the address of the demo page when the cluster is ready, and returns when ctx ends.
// The line is for a person who watches the logs of all containers, so it is not in the log's format.
func announceDemoPage(ctx context.Context, w io.Writer, address string, comets func() []balancer.CometStatus) error {
	ready, since := 0, time.Now()
	for sleep.For(ctx, clusterPollInterval) {
		if n := countReadyComets(comets()); n != ready {
			ready = n
			since = time.Now()
		}
		if ready > 0 && time.Since(since) >= clusterSettleTime {
			fmt.Fprintf(w, "The cluster is ready. Open %s in your browser.\n", address)
			break
		}
	}
	<-ctx.Done()
	return nil
}

// countReadyComets leaves out comets that cannot reach their store, because the page's channels are durable.
func countReadyComets(comets []balancer.CometStatus) (n int) {
	for _, c := range comets {
		if c.LetsUsersIn && c.Store != string(cluster.StoreDown) {
			n++
		}
	}
	return n
}
