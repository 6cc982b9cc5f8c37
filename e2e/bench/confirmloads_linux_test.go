//go:build e2e

package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/load"
)

// confirmTarget is the worst ratio to the last release that this tree may have under a load.
type confirmTarget float64

const (
	noCost    confirmTarget = 1 // At least one round must be no worse. The other targets hold for the median.
	mostCPU   confirmTarget = 1.5
	leastRate confirmTarget = 0.85
)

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
	light.Rooms, light.Rate = clients/10, float64(2*clients/10)
	paced, saturated := pacedConfig(clients, warm, measured), saturatedConfig(clients, warm, measured)

	var loads []confirmLoad
	add := func(id, who string, subscribers crowd.Imitation, cpu, rate confirmTarget) {
		share := func(name string, deliveries int) sideRow {
			return sideRow{id: id + name, text: fmt.Sprintf("%s, %d deliveries a second: processors", who, deliveries), format: "%.3f"}
		}
		deliveries := sideRow{id: id + "saturated", text: who + ", saturated: deliveries a second", format: "%.0f"}
		loads = append(loads,
			confirmLoad{share("light", 2*clients), cpu, false, measureSubscribers(light, subscribers)},
			confirmLoad{share("paced", 20*clients), cpu, false, measureSubscribers(paced, subscribers)},
			confirmLoad{deliveries, rate, true, measureSubscribers(saturated, subscribers)})
	}
	add("", "no acknowledgements", crowd.NoImitation, mostCPU, leastRate)
	add("connect-", "connect", crowd.ConnectByCount, noCost, noCost)
	return loads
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
