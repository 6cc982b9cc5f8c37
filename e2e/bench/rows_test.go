//go:build e2e

package bench

import (
	"fmt"
	"time"

	"github.com/halleycomet/halley/internal/crowd/load"
)

// scenario is one kind of run, and the figures that it gives.
type scenario struct {
	name    string
	config  load.Config
	servers []server
	figures []figure
}

// figure is one row of the table.
type figure struct {
	row    string
	of     func(*load.Report) float64
	format string
	// target says what the comet's figure should be, given the medians of all servers
	// of the row, by column; nil where nothing was aimed at.
	target func(medians map[string]float64) (text string, met bool)
}

// scenarios are those of the table, with so many waiting clients in the rows on memory.
// settled is how long nothing moves before memory is read, warm and measured how long a
// load lasts.
func scenarios(waiting, busy int, settled, warm, measured time.Duration) []scenario {
	polls := idleConfig(waiting, settled)
	polls.Transport, polls.Waves = load.LongPolling, 3
	return []scenario{
		{
			name: "sockets", config: idleConfig(waiting, settled),
			servers: []server{ours, bare, faye, cometd},
			figures: []figure{{
				row: fmt.Sprintf("an idle WebSocket client, %d of them: resident memory, KiB", waiting), format: "%.1f",
				of:     func(r *load.Report) float64 { return kib(r.Memory.IdlePerClient) },
				target: atMost(8, "8 KiB"),
			}},
		},
		{
			name: "polls", config: polls,
			servers: []server{ours, bare, faye, cometd},
			figures: []figure{
				{
					row: fmt.Sprintf("a held long-poll, %d of them: resident memory, KiB", waiting), format: "%.1f",
					of:     func(r *load.Report) float64 { return kib(r.Memory.IdlePerClient) },
					target: atMost(8, "8 KiB"),
				},
				{
					row: "the same after three waves, KiB", format: "%.1f",
					of:     func(r *load.Report) float64 { return kib(r.Memory.Waves[len(r.Memory.Waves)-1].PerClient) },
					target: atMost(8, "8 KiB"),
				},
			},
		},
		{
			name: "modest", config: pacedConfig(busy, warm, measured),
			servers: []server{ours, oursWithoutAcks, bare, faye, cometd},
			figures: []figure{
				{
					row: fmt.Sprintf("CPU per million deliveries, %d subscribers, 20/s, 100 bytes: s", busy), format: "%.2f",
					of:     func(r *load.Report) float64 { return r.Measured.CPUPerMillion },
					target: ofBare(1.2),
				},
				{
					row: "publish to delivery at that rate, p50: ms", format: "%.2f",
					of: func(r *load.Report) float64 { return r.Measured.Latency.P50 },
				},
				{
					row: "the same, p99: ms", format: "%.2f",
					of:     func(r *load.Report) float64 { return r.Measured.Latency.P99 },
					target: ofBare(1.5),
				},
			},
		},
		{
			name: "saturated", config: saturatedConfig(busy, warm, measured),
			servers: []server{ours, oursWithoutAcks, bareAll, faye, cometd},
			figures: []figure{
				{
					row: fmt.Sprintf("CPU per million deliveries, saturated (%d subscribers, 64 messages in flight): s", busy), format: "%.2f",
					of:     func(r *load.Report) float64 { return r.Measured.CPUPerMillion },
					target: atMost(0.8, "0.8 s"),
				},
				{
					row: "deliveries per second when saturated, with the tool on the same processors", format: "%.0f",
					of: func(r *load.Report) float64 { return r.Measured.PerSecond },
				},
			},
		},
	}
}

func kib(n int64) float64 { return float64(n) / 1024 }

func atMost(most float64, text string) func(map[string]float64) (string, bool) {
	return func(m map[string]float64) (string, bool) { return text, m[ours.column] <= most }
}

// ofBare wants a multiple of the bare server's figure.
func ofBare(times float64) func(map[string]float64) (string, bool) {
	return func(m map[string]float64) (string, bool) {
		return fmt.Sprintf("%.1f × bare (measured: %.2f)", times, m[ours.column]/m[bare.column]), m[ours.column] <= times*m[bare.column]
	}
}
