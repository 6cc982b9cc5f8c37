package load

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/halleycomet/halley/internal/program/escape"
	"github.com/halleycomet/halley/internal/program/redact"
)

// Report is what a run measured. `comet load --json` prints it.
type Report struct {
	URL        string    `json:"url"`
	Transport  Transport `json:"transport"`
	Clients    int       `json:"clients"`   // asked for
	Connected  int       `json:"connected"` // connected successfully
	Frozen     int       `json:"frozen"`    // extra clients that read nothing
	Rooms      int       `json:"rooms"`
	Publishers int       `json:"publishers"`
	Size       int       `json:"size_bytes"`
	// OpenSeconds is how long it took to connect all clients.
	OpenSeconds float64 `json:"open_seconds"`

	// Memory is the server's; its numbers are 0 when no process was named.
	Memory Memory `json:"memory"`
	// Measured is nil when nothing was to be measured, or the run ended early.
	Measured *Measured `json:"measured,omitempty"`

	// Of the whole run, warm-up and waves included:

	Published int64 `json:"published"`
	// Refused publishes, by the error of their replies; nobody gets those.
	Refused map[string]int `json:"refused"`
	// Unanswered publishes have no reply. They may have been delivered, and are
	// expected to be.
	Unanswered int64 `json:"unanswered"`
	// Delivered counts the first delivery of each message to each client.
	Delivered int64 `json:"delivered"`
	// Lost counts expected deliveries that did not happen, including those to clients that are gone.
	Lost int64 `json:"lost"`
	// Doubled counts further deliveries of the same message to the same client.
	Doubled int64 `json:"doubled"`
	// Overtaken counts deliveries that came after one that was published later.
	Overtaken int64 `json:"overtaken"`
	// Stray counts deliveries that no client had asked for.
	Stray int64 `json:"stray"`
	// Gone counts the clients that failed to connect or dropped out, by reason.
	Gone map[string]int `json:"gone"`
}

// Memory is resident memory in bytes.
type Memory struct {
	BeforeBytes int64 `json:"before_bytes"`
	IdleBytes   int64 `json:"idle_bytes"`
	// BusyBytes is read at the end of what is measured.
	BusyBytes int64 `json:"busy_bytes"`
	// IdlePerClient is the growth for each client that came in.
	IdlePerClient int64  `json:"idle_bytes_per_client"`
	Waves         []Wave `json:"waves"`
}

// Wave is the result of sending one message to all clients, including the memory in use afterwards.
type Wave struct {
	// Answered reports whether all clients received the message and were waiting again within the timeout.
	// Seconds is how long that took.
	Answered  bool    `json:"answered"`
	Seconds   float64 `json:"seconds"`
	Bytes     int64   `json:"bytes"`
	PerClient int64   `json:"bytes_per_client"`
}

// Measured is what happened between two moments.
type Measured struct {
	Seconds    float64 `json:"seconds"`
	Published  int64   `json:"published"`
	Deliveries int64   `json:"deliveries"`
	PerSecond  float64 `json:"deliveries_per_second"`
	// Latency covers the messages published in the measured period.
	Latency Latency `json:"latency"`
	// Lag is the furthest that any publisher fell behind schedule. If it is large, Latency is understated.
	// It is 0 in a closed loop.
	Lag float64 `json:"lag_ms"`
	// ServerCPU and ToolCPU are processor seconds, of the server and of this process.
	ServerCPU float64 `json:"server_cpu_seconds"`
	ToolCPU   float64 `json:"tool_cpu_seconds"`
	// ProxyCPU is the CPU seconds of [Config.ProxyPID].
	ProxyCPU float64 `json:"-"`
	// CPUPerMillion is the server's CPU time per million deliveries.
	CPUPerMillion float64 `json:"server_cpu_seconds_per_million"`
}

// Latency is from publish to delivery, in milliseconds.
type Latency struct {
	Count int64   `json:"count"`
	P50   float64 `json:"p50_ms"`
	P90   float64 `json:"p90_ms"`
	P99   float64 `json:"p99_ms"`
	P999  float64 `json:"p999_ms"`
	Max   float64 `json:"max_ms"`
}

// Clean says that every client stayed and got every message once, in order, and that
// no publish was refused.
func (r *Report) Clean() bool {
	return r.Connected == r.Clients && len(r.Gone) == 0 && len(r.Refused) == 0 && r.Lost == 0 &&
		r.Doubled == 0 && r.Overtaken == 0 && r.Stray == 0
}

func (r *run) newReport() *Report {
	return &Report{
		URL: redact.URL(r.cfg.URL), Transport: r.cfg.Transport, Clients: r.cfg.Clients, Frozen: r.cfg.Frozen, Rooms: r.cfg.Rooms,
		Publishers: r.cfg.Publishers, Size: r.cfg.Size, Gone: map[string]int{}, Refused: map[string]int{},
		Memory: Memory{Waves: []Wave{}},
	}
}

// measuredBetween reports what was measured.
func (r *run) measuredBetween(a, b snapshot, lag time.Duration) *Measured {
	m := &Measured{
		Seconds:    (b.at - a.at).Seconds(),
		Published:  b.published - a.published,
		Deliveries: b.deliveries - a.deliveries,
		Lag:        float64(lag) / float64(time.Millisecond),
		ServerCPU:  (b.serverCPU - a.serverCPU).Seconds(),
		ProxyCPU:   (b.proxyCPU - a.proxyCPU).Seconds(),
		ToolCPU:    (b.toolCPU - a.toolCPU).Seconds(),
	}
	m.PerSecond = float64(m.Deliveries) / m.Seconds
	if m.Deliveries > 0 {
		m.CPUPerMillion = m.ServerCPU / float64(m.Deliveries) * 1e6
	}
	h := r.meter.mergedLatencies()
	at := func(percent float64) float64 { return float64(h.ValueAtPercentile(percent)) / 1000 }
	m.Latency = Latency{Count: h.TotalCount(), P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), Max: float64(h.Max()) / 1000}
	return m
}

// finishReport counts what was lost. All clients have ended.
func (r *run) finishReport(report *Report) {
	all := r.meter.totalCounts()
	report.Delivered, report.Doubled, report.Overtaken, report.Stray = all.first, all.doubled, all.overtaken, all.stray
	for _, to := range r.rooms {
		report.Published += to.Published.Load()
	}
	report.Unanswered = report.Published - r.replies.Load()
	for _, s := range r.clients {
		report.Lost += s.room.countMissing(&s.seen)
	}
	grown := func(bytes int64) int64 {
		if r.server == nil {
			return 0
		}
		return (bytes - report.Memory.BeforeBytes) / int64(len(r.clients))
	}
	report.Memory.IdlePerClient = grown(report.Memory.IdleBytes)
	for i := range report.Memory.Waves {
		w := &report.Memory.Waves[i]
		w.PerClient = grown(w.Bytes)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	report.Gone, report.Refused = r.gone, r.refused
}

// Write writes the report for people.
func (r *Report) Write(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s over %s in %s, %s, %d bytes per message\n", r.URL, countNoun(int64(r.Clients), "client"),
		r.Transport, countNoun(int64(r.Rooms), "room"), countNoun(int64(r.Publishers), "publisher"), r.Size)
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	line := func(name, format string, args ...any) {
		fmt.Fprintf(t, "%s\t%s\n", name, fmt.Sprintf(format, args...))
	}
	line("opened", "%d in %.2f s", r.Connected, r.OpenSeconds)
	if r.Frozen > 0 {
		line("frozen", "%d more clients, which read nothing", r.Frozen)
	}
	r.Memory.writeLines(line)
	if m := r.Measured; m != nil {
		m.writeLines(line, r.Memory.BeforeBytes > 0)
	}
	line("published", "%d in the whole run", r.Published)
	if r.Unanswered > 0 {
		line("  unanswered", "%d", r.Unanswered)
	}
	writeReasons(line, "  refused", r.Refused)
	line("delivered", "%d; lost %d, duplicated %d, out of order %d, stray %d", r.Delivered, r.Lost, r.Doubled, r.Overtaken, r.Stray)
	writeReasons(line, "gone", r.Gone)
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := io.WriteString(w, b.String())
	return err
}

type lineFunc func(name, format string, args ...any)

func (m *Memory) writeLines(line lineFunc) {
	if m.BeforeBytes > 0 {
		line("memory", "%.1f MiB before, %.1f MiB idle: %.2f KiB per client", toMiB(m.BeforeBytes), toMiB(m.IdleBytes), float64(m.IdlePerClient)/1024)
	}
	for i, w := range m.Waves {
		text := fmt.Sprintf("all answered within %.2f s", w.Seconds)
		if !w.Answered {
			text = fmt.Sprintf("NOT all answered within %.2f s", w.Seconds)
		}
		if w.Bytes > 0 {
			text += fmt.Sprintf("; %.1f MiB: %.2f KiB per client", toMiB(w.Bytes), float64(w.PerClient)/1024)
		}
		line(fmt.Sprintf("  wave %d", i+1), "%s", text)
	}
}

func (m *Measured) writeLines(line lineFunc, process bool) {
	line("measured", "%.2f s: %d published, %d delivered, %.0f/s", m.Seconds, m.Published, m.Deliveries, m.PerSecond)
	l := m.Latency
	line("latency", "p50 %.2f ms, p90 %.2f ms, p99 %.2f ms, p99.9 %.2f ms, max %.2f ms", l.P50, l.P90, l.P99, l.P999, l.Max)
	if m.Lag >= 1 {
		line("  lag", "the publishers were up to %.1f ms late", m.Lag)
	}
	if process {
		line("CPU time", "%.2f s, %.2f s per million deliveries; this tool %.2f s", m.ServerCPU, m.CPUPerMillion, m.ToolCPU)
	}
}

func writeReasons(line lineFunc, name string, counts map[string]int) {
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		line(name, "%d: %s", counts[reason], escape.Text(reason))
	}
}

func countNoun(n int64, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

func toMiB(n int64) float64 { return float64(n) / (1 << 20) }
