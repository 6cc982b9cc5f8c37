//go:build e2e && full

package deploy

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/schedule"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// Three rolling restarts of everything change the keys as docs/reference/keys.md says, and no client misses a message.
func TestRollingRestartsChangeTheKeys(t *testing.T) {
	c := installChart(t, redundant)
	c.awaitCloud()
	finish := c.startChaos()
	old, fresh := maps.Clone(c.keys), generatedKeys(t)
	for _, list := range []func(old, fresh string) string{
		func(old, fresh string) string { return old + "," + fresh },
		func(old, fresh string) string { return fresh + "," + old },
		func(_, fresh string) string { return fresh },
	} {
		c.change(func() {
			c.keys = maps.Clone(fresh)
			for _, name := range []string{"HALLEY_CLUSTER_KEY", "HALLEY_OORT_SECRET"} {
				c.keys[name] = list(old[name], fresh[name])
			}
		})
		var rollouts sync.WaitGroup
		for _, w := range c.all.workloads() {
			rollouts.Go(func() { c.restart(w) })
		}
		if rollouts.Wait(); t.Failed() {
			return
		}
		c.awaitCloud()
	}
	t.Log(finish())
}

// startChaos returns when clients get durable messages through the Service. finish returns the report, and fails the
// test if they have missed one.
func (c *cluster) startChaos() (finish func() string) {
	const rooms, rate = 10, 10
	p := c.start("chaos", proc.Program(c.t, "comet"), "chaos", c.url, "--resume", "--clients", "30", "--duration", "15m",
		"--rooms", strconv.Itoa(rooms), "--rate", strconv.Itoa(rate))
	messages := schedule.AwaitStart(c.t, p, rooms, rate)
	return func() string {
		messages.End(c.t, wire.NewWithDialer(c.t, c.url, c.dial)) // The Service exists only in the node's namespace.
		if status := p.Wait(proc.Patience); status != 0 {
			c.t.Errorf("chaos: status %d", status)
		}
		if strings.Contains(p.Log(), "did not come back") {
			c.t.Error("chaos: clients did not come back")
		}
		return p.Log()
	}
}

// restart is kubectl rollout restart. A Deployment starts a pod before it ends one, and does not wait for the end.
func (c *cluster) restart(w gjson.Result) {
	var ending sync.WaitGroup
	defer ending.Wait()
	for _, old := range c.podsOf(nameOf(w)) {
		name := old.name + "x"
		stateful := w.Get("kind").Str == "StatefulSet"
		if stateful {
			c.terminate(old)
			name = old.name
		}
		c.awaitReady(c.startPod(w, name))
		time.Sleep(time.Duration(w.Get("spec.minReadySeconds").Int()) * time.Second)
		if !stateful {
			ending.Go(func() { c.terminate(old) })
		}
	}
}

// serviceLag is how long a Service goes on sending connections to a pod that has had its SIGTERM.
const serviceLag = 2 * time.Second

func (c *cluster) terminate(p *pod) {
	p.Signal(syscall.SIGTERM)
	time.Sleep(serviceLag)
	if nameOf(p.workload) == "halley-balancer" {
		if _, err := p.exec("/comet", "health", "http://"+p.addr("http")+"/cometd"); err != nil {
			c.t.Errorf("%s does not serve until its Service has let go: %v", p.name, err)
		}
	}
	c.change(func() { p.ready = false })
	grace := time.Duration(p.workload.Get("spec.template.spec.terminationGracePeriodSeconds").Int()) * time.Second
	if status := p.Wait(grace - serviceLag); status != 0 {
		c.t.Errorf("%s: status %d", p.name, status)
	}
	c.change(func() { c.pods = slices.DeleteFunc(c.pods, func(other *pod) bool { return other == p }) })
}
