package simcloud

import (
	"context"
	"fmt"
	"slices"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/cluster"
)

// Balancer is a balancer that finds the comets by gossip. It keeps its name and address when it is started again.
type Balancer struct {
	Process
	// Balancer is that of the latest start.
	*balancer.Balancer

	options []func(*BalancerConfig)
}

// BalancerConfig configures the parts of a balancer.
type BalancerConfig struct {
	Balancer balancer.Config
	Gossip   cluster.Config
}

// AddBalancer starts a balancer, called balancer-1, balancer-2 and so on, and lets the cloud settle. The options change
// the default configuration at each start.
func (c *Cloud) AddBalancer(options ...func(*BalancerConfig)) *Balancer {
	c.Helper()
	host := c.Network.Host(fmt.Sprint("balancer-", len(c.Balancers)+1))
	b := &Balancer{Process: Process{Host: host, cloud: c}, options: options}
	c.Balancers = append(c.Balancers, b)
	b.Start()
	c.Settle()
	return b
}

// Start starts a balancer that was stopped or killed.
func (b *Balancer) Start() {
	b.cloud.Helper()
	gossip, ln := b.prepare(cluster.RoleBalancer)
	cfg := BalancerConfig{Balancer: balancer.DefaultConfig(), Gossip: gossip}
	cfg.Balancer.Log = b.run.log
	for _, option := range b.options {
		option(&cfg)
	}
	members, err := cluster.New(cfg.Gossip)
	b.cloud.must(err)
	proxy, err := balancer.New(cfg.Balancer, members)
	b.cloud.must(err)
	b.Members, b.Balancer = members, proxy
	serve := func(ctx context.Context) error { return proxy.Serve(ctx, ln) }
	b.launch(func(ctx context.Context) error { return together(ctx, members.Run, proxy.Run, serve) }, proxy)
}

// StatusOf returns what b knows of the latest start of k. It is empty if b knows nothing.
func (b *Balancer) StatusOf(k *Comet) balancer.CometStatus {
	for _, status := range b.Comets() {
		if status.Tag == string(k.run.tag) {
			return status
		}
	}
	return balancer.CometStatus{}
}

// Lives reports whether b sends requests to the latest start of k, at least those of existing sessions.
func (b *Balancer) Lives(k *Comet) bool {
	return !slices.Contains([]string{"", "down", "gone"}, b.StatusOf(k).State)
}

func (b *Balancer) unsettled() string {
	if !b.Running() {
		return ""
	}
	if !b.Ready() {
		return b.Name() + " is ready"
	}
	for _, k := range b.cloud.Comets {
		status := b.StatusOf(k)
		if b.Lives(k) != k.Running() || (k.Running() && status.State != "healthy" && len(status.Drains) == 0) {
			return fmt.Sprintf("%s knows whether %s runs; it is %q there", b.Name(), k.Name(), status.State)
		}
	}
	return ""
}
