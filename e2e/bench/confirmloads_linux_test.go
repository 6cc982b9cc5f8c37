//go:build e2e

package bench

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/rig"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/load"
)

// confirmTarget says how much worse than the last release this tree may be under a load.
type confirmTarget uint8

const (
	noTarget   confirmTarget = iota
	noCost                   // At least one round is no worse.
	smallShare               // The median round takes at most mostShare of a processor more.
)

const mostShare = 0.05

// confirmLoad is a row of TestConfirm's table.
type confirmLoad struct {
	sideRow
	target confirmTarget
	// measure returns deliveries a second if isRate is set. Otherwise it returns the share of one processor that the comet
	// and the balancer use together.
	isRate  bool
	measure func(*testing.T, confirmPair) float64
}

func confirmLoads(clients int, warm, measured time.Duration) []confirmLoad {
	// In small rooms, the deliveries are spread evenly over each second.
	light := pacedConfig(clients, warm, measured)
	light.Rooms, light.Rate = clients/10, float64(clients/10)
	paced, saturated := pacedConfig(clients, warm, measured), saturatedConfig(clients, warm, measured)

	var loads []confirmLoad
	add := func(id, who string, subscribers crowd.Imitation, target confirmTarget) {
		share := func(name string, deliveries int) sideRow {
			return sideRow{id: id + name, text: fmt.Sprintf("%s, %d deliveries a second: processors", who, deliveries), format: "%.3f"}
		}
		rate := sideRow{id: id + "saturated", text: who + ", saturated: deliveries a second", format: "%.0f"}
		loads = append(loads,
			confirmLoad{share("light", clients), target, false, measureSubscribers(light, subscribers)},
			confirmLoad{share("paced", 20*clients), target, false, measureSubscribers(paced, subscribers)},
			confirmLoad{rate, noCost, true, measureSubscribers(saturated, subscribers)})
	}
	add("", "no acknowledgements", crowd.NoImitation, smallShare)
	add("connect-", "connect", crowd.ConnectByCount, noCost)
	pollers := sideRow{id: "pollers", text: fmt.Sprintf("pollers that publish, %d deliveries a second: processors", clients), format: "%.3f"}
	return append(loads, confirmLoad{pollers, noTarget, false, measureTalkingPollers(clients/10, measured)})
}

// measureSubscribers runs `comet load`, whose subscribers answer each connect reply with the next connect.
func measureSubscribers(cfg load.Config, subscribers crowd.Imitation) func(*testing.T, confirmPair) float64 {
	return func(t *testing.T, p confirmPair) float64 {
		cfg.URL, cfg.PID, cfg.ProxyPID, cfg.Subscribers = p.url, p.comet.PID(), p.balancer.PID(), subscribers
		r := runLoad(t, cfg)
		m := r.Measured
		if !r.Clean() || m.Deliveries == 0 {
			t.Fatalf("not every client stayed and got every message once and in order: %+v", r)
		}
		if cfg.Window > 0 {
			return m.PerSecond
		}
		return (m.CPUPerMillion/1e6 + m.ProxyCPU/float64(m.Deliveries)) * m.PerSecond
	}
}

// measureTalkingPollers has each poller publish ten messages a second to a channel that only it subscribes to. That is the
// worst case, because each message could have come in the response to its own publish.
func measureTalkingPollers(clients int, measured time.Duration) func(*testing.T, confirmPair) float64 {
	const pause = 100 * time.Millisecond
	return func(t *testing.T, p confirmPair) float64 {
		pollers, each := make([]*wire.Client, clients), int(measured/pause)
		channel := func(i int) string { return fmt.Sprint("/own/", i) }
		for i := range pollers {
			pollers[i] = wire.New(t, p.url)
			pollers[i].MustHandshake()
			pollers[i].MustSubscribe(channel(i))
			pollers[i].Listen()
		}
		before, began := p.cpu(t), time.Now()
		var talking sync.WaitGroup
		for i, c := range pollers {
			talking.Go(func() {
				for n := range each {
					time.Sleep(time.Until(began.Add(pause * time.Duration(n*clients+i) / time.Duration(clients)))) // the load's own pace
					if reply, err := c.Publish(channel(i), fmt.Sprintf("%q", linkText)); err != nil || !reply.Successful {
						t.Errorf("publish: got %q and %v, want success", reply.Error, err)
						return
					}
				}
			})
		}
		talking.Wait()
		for _, c := range pollers {
			proc.Until(t, proc.Patience, "a poller has its messages", func() error {
				if got, failures := len(c.Received()), c.Failures(); got != each || len(failures) > 0 {
					return fmt.Errorf("got %d and the failures %q, want %d and none", got, failures, each)
				}
				return nil
			})
		}
		return (p.cpu(t) - before).Seconds() / measured.Seconds()
	}
}

// cpu returns the CPU time that both programs have used so far.
func (p confirmPair) cpu(t *testing.T) (sum time.Duration) {
	t.Helper()
	for _, program := range []*proc.Process{p.comet, p.balancer} {
		usage, err := rig.UsageOf(program.PID())
		if err != nil {
			t.Fatal(err)
		}
		sum += usage.CPU
	}
	return sum
}
