//go:build e2e

package bench

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/load"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The variables of TestPush.
const (
	pushVar     = "HALLEY_PUSH"
	pushRowsVar = "HALLEY_PUSH_ROWS"
)

// The columns of its table.
const (
	connectColumn = "connect"
	noAcksColumn  = "no acknowledgements"
	batchColumn   = "ack extension"
)

// TestPush measures what subscribers that behave like `connect` cost a comet and a balancer, and prints the table.
func TestPush(t *testing.T) {
	rounds := number(t, pushVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", pushVar)
	}
	all := pushLoads(
		pacedConfig(1000, time.Second, crowd.ConnectHold),
		saturatedConfig(1000, 4*time.Second, 8*time.Second),
		idleConfig(number(t, clientsVar, 10_000), 8*time.Second),
	)
	tab := comparePush(t, selectRows(t, pushRowsVar, all, func(l pushLoad) string { return l.name }), rounds)
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, tab)
}

// pushLoad is one kind of run.
type pushLoad struct {
	name   string
	config load.Config
}

func pushLoads(paced, saturated, idle load.Config) []pushLoad {
	return []pushLoad{{"paced", paced}, {"saturated", saturated}, {"memory", idle}}
}

func (l pushLoad) isIdle() bool { return l.config.Duration == 0 }

// pushColumn is a comet program and the kind of its subscribers.
type pushColumn struct {
	name, program string
	subscribers   crowd.Imitation
}

// comparePush gives each load to each column in turn, and returns the table as markdown.
func comparePush(t *testing.T, loads []pushLoad, rounds int) string {
	own := proc.Program(t, "comet")
	// The columns that are compared most closely with connect run just before and after it.
	order := []pushColumn{{noAcksColumn, own, crowd.NoImitation}, {connectColumn, own, crowd.ConnectByCount}}
	tab := &sideTable{columns: []string{connectColumn, noAcksColumn, batchColumn}}
	if other := os.Getenv(cometVar); other != "" {
		order = append(order, pushColumn{other, other, crowd.ConnectByCount})
		tab.columns = append(tab.columns, other)
	}
	order = append(order, pushColumn{batchColumn, own, crowd.ConnectByBatch})

	for round := range rounds {
		for _, l := range loads {
			for _, c := range order {
				if l.isIdle() && c.subscribers == crowd.NoImitation {
					continue
				}
				t.Run(fmt.Sprintf("%d/%s/%s", round+1, l.name, c.name), func(t *testing.T) {
					figures := l.measure(t, c)
					t.Log(figures)
					tab.add(round, c.name, figures)
				})
			}
		}
		slices.Reverse(order)
	}
	return tab.format(pushRows, func(r sideRow) string { return pushVerdict(tab, r.id) })
}

// measure runs a load on fresh programs, and returns its figures by the ids of pushRows.
func (l pushLoad) measure(t *testing.T, c pushColumn) map[string]float64 {
	cfg := l.config
	comet, url := cometEnd(c.program)(t, "")
	cfg.URL, cfg.PID, cfg.Subscribers = url, comet.PID(), c.subscribers
	if !l.isIdle() {
		balancer := cloud.New(t).StaticBalancer("balancer", []string{strings.TrimSuffix(url, cloud.Path)})
		t.Logf("the balancer's profile: http://%s/debug/pprof/profile", balancer.Admin)
		cfg.URL, cfg.ProxyPID = balancer.URL(), balancer.PID()
	}
	r := runLoad(t, cfg)
	if !r.Clean() {
		t.Fatalf("not every client stayed and got every message once and in order: %+v", r)
	}
	if l.isIdle() {
		return map[string]float64{l.name: kib(r.Memory.IdlePerClient)}
	}
	m := r.Measured
	if m.Deliveries == 0 {
		t.Fatalf("nothing was delivered: %+v", m)
	}
	return map[string]float64{
		l.name + " comet":    m.CPUPerMillion,
		l.name + " balancer": 1e6 * m.ProxyCPU / float64(m.Deliveries),
		l.name + " rate":     m.PerSecond,
	}
}

var pushRows = []sideRow{
	{id: "paced comet", text: "20 messages a second: the comet's CPU time per delivery, µs", format: "%.2f"},
	{id: "paced balancer", text: "the balancer's, µs", format: "%.2f"},
	{id: "paced rate", text: "deliveries a second", format: "%.0f"},
	{id: "saturated comet", text: "saturated: the comet's CPU time per delivery, µs", format: "%.2f"},
	{id: "saturated balancer", text: "the balancer's, µs", format: "%.2f"},
	{id: "saturated rate", text: "deliveries a second", format: "%.0f"},
	{id: "memory", text: "the comet's memory per idle client, KiB", format: "%.2f"},
}

// pushVerdict says whether connect meets the target of a row, if the row has one.
func pushVerdict(tab *sideTable, id string) string {
	against, most := noAcksColumn, 1.2
	if id == "memory" {
		against, most = batchColumn, 1.05 // unchanged, within the noise
	}
	ratios := tab.ratios(id, against)
	if len(ratios) == 0 || strings.HasSuffix(id, " rate") {
		return ""
	}
	verdict := "met"
	if testenv.Median(ratios) > most {
		verdict = "**missed**"
	}
	return fmt.Sprintf("%g × %s: %s", most, against, verdict)
}
