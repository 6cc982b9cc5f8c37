package main

import (
	"context"
	"embed"
	"io/fs"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/cmd/balancer/internal/eventlog"
	"github.com/halleycomet/halley/cmd/balancer/internal/history"
	"github.com/halleycomet/halley/internal/program/cli"
)

//go:embed page
var pageFiles embed.FS

// adminPage returns the files of the admin page.
func adminPage() fs.FS {
	files, err := fs.Sub(pageFiles, "page")
	if err != nil {
		panic(err) // the directory is embedded
	}
	return files
}

// overview is the data of the admin page and of `balancer status --watch`.
type overview struct {
	Now     time.Time              `json:"now"`
	Version string                 `json:"version"`
	Comets  []balancer.CometStatus `json:"comets"`
	// AbsentDrains names the drained servers that are not among Comets.
	AbsentDrains []string `json:"absentDrains,omitempty"`
	// NeedRestart names the changed settings that take effect only after a restart.
	NeedRestart []string `json:"needRestart,omitempty"`
	// Rebalancing is the latest one, if any.
	Rebalancing *balancer.RebalanceStatus `json:"rebalancing,omitempty"`
	// Interval is the time between two points of History, in seconds.
	Interval float64          `json:"interval"`
	History  []history.Series `json:"history"`
	Events   []eventlog.Line  `json:"events"`
}

// The history covers 15 minutes and at most 100 comets.
const (
	overviewInterval = 5 * time.Second
	overviewPoints   = 180
	overviewNames    = 400
	overviewEvents   = 100
)

// observer collects the history for the overview.
type observer struct {
	balancer   *balancer.Balancer
	containers *containerNames
	metrics    prometheus.Gatherer
	events     *eventlog.Lines
	history    *history.History

	// owned by run
	before map[string]cometTotals
	at     time.Time
}

// cometTotals counts a comet's answers so far.
type cometTotals struct{ requests, messages, timed, seconds float64 }

func newObserver(b *balancer.Balancer, c *containerNames, metrics prometheus.Gatherer, events *eventlog.Lines) *observer {
	return &observer{balancer: b, containers: c, metrics: metrics, events: events, history: history.New(overviewPoints, overviewNames)}
}

func (o *observer) buildOverview(needRestart []string) overview {
	comets := o.containers.addLabels(o.balancer.Comets())
	labels := map[string]string{}
	for i := range comets {
		labels[comets[i].Name] = comets[i].Called()
	}
	return overview{
		Now: time.Now(), Version: cli.Version(), Comets: comets, AbsentDrains: o.balancer.AbsentDrains(), Rebalancing: o.balancer.Rebalancing(),
		Interval: overviewInterval.Seconds(), History: o.history.Series(), Events: eventlog.Events(o.events.List(), labels),
		NeedRestart: needRestart,
	}
}

// run takes samples until ctx ends.
func (o *observer) run(ctx context.Context) error {
	tick := time.NewTicker(overviewInterval)
	defer tick.Stop()
	for {
		if families, err := o.metrics.Gather(); err == nil {
			o.addSample(families, o.countSessions(), time.Now())
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// countSessions returns the number of sessions of all comets, as far as known.
func (o *observer) countSessions() (n float64) {
	for _, c := range o.containers.addLabels(o.balancer.Comets()) { // A container's name can be looked up only while it runs.
		if !isDown(&c) {
			n += float64(c.Load)
		}
	}
	return n
}

// addSample adds the changes since the last sample. The first one has nothing to compare with.
func (o *observer) addSample(families []*dto.MetricFamily, sessions float64, now time.Time) {
	totals, clients := readTotals(families)
	before, seconds := o.before, now.Sub(o.at).Seconds()
	o.before, o.at = totals, now
	if before == nil || seconds <= 0 {
		return
	}
	sample := map[history.Name]float64{{What: "clients"}: clients, {What: "sessions"}: sessions, {What: "requests"}: 0, {What: "messages"}: 0}
	for comet, t := range totals {
		b := before[comet] // zero for a new comet
		rate := max(0, t.requests-b.requests) / seconds
		sample[history.Name{What: "requests"}] += rate
		sample[history.Name{What: "requests", Of: comet}] = rate
		rate = max(0, t.messages-b.messages) / seconds
		sample[history.Name{What: "messages"}] += rate
		sample[history.Name{What: "messages", Of: comet}] = rate
		answer := 0.0
		if n := t.timed - b.timed; n > 0 {
			answer = (t.seconds - b.seconds) / n * 1000
		}
		sample[history.Name{What: "answer", Of: comet}] = answer
	}
	o.history.Add(sample)
}

// readTotals returns what each comet has answered, and the number of client connections.
func readTotals(families []*dto.MetricFamily) (totals map[string]cometTotals, clients float64) {
	totals = map[string]cometTotals{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			comet, kind := "", ""
			for _, l := range m.GetLabel() {
				switch l.GetName() {
				case "comet":
					comet = l.GetValue()
				case "kind":
					kind = l.GetValue()
				}
			}
			t := totals[comet]
			switch f.GetName() {
			case "halley_balancer_requests_total":
				t.requests += m.GetCounter().GetValue()
			case "halley_balancer_tunnel_messages_total":
				t.messages += m.GetCounter().GetValue()
			case "halley_balancer_request_seconds":
				if kind != "message" {
					continue
				}
				t.timed += float64(m.GetHistogram().GetSampleCount())
				t.seconds += m.GetHistogram().GetSampleSum()
			case "halley_balancer_connections":
				clients = m.GetGauge().GetValue()
				continue
			default:
				continue
			}
			totals[comet] = t
		}
	}
	return totals, clients
}
