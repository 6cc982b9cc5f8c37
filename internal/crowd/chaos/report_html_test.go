package chaos

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func html(t *testing.T, r *Report) string {
	t.Helper()
	var b strings.Builder
	if err := r.WriteHTML(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestPage(t *testing.T) {
	t.Parallel()
	text := html(t, sample())
	if !strings.HasPrefix(text, "<!doctype html>") {
		t.Errorf("begins with %.20q", text)
	}
	for _, want := range []string{
		"The longest silence was 1.10 s, and 10 of 1,000 deliveries were missed", "3 of 10 clients lost the connection or the session, and all came back.",
		"docker kill &#39;a&#39; &amp;&amp; echo &lt;b&gt;", "This fault failed: exit status 1.", "closed with 1006 (the connection ended without a close frame or a response)",
		`x1="16.67%"`, // the first fault, at 10 of 60 s
		">2,000<", ">50 s<",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q", want)
		}
	}
	if strings.Contains(text, "Before the first fault") {
		t.Error("of the time before the first fault there is nothing to tell")
	}
	uneasy := sample()
	uneasy.Before.Missed = 4
	if text := html(t, uneasy); !strings.Contains(text, "Before the first fault") || !strings.Contains(text, "4 of 4 deliveries were missed") {
		t.Error("what was missed before the first fault is not told")
	}
	one := sample()
	one.Faults, one.Total.Away, one.Total.Missed = one.Faults[:1], 1, 1
	if want := "<h1>The longest silence was 1.10 s, 1 of 10 clients did not come back, and 1 of 991 deliveries was missed</h1>"; !strings.Contains(html(t, one), want) {
		t.Errorf("no %q", want)
	}
	// Four pictures, six lines.
	if n := strings.Count(text, "<path "); n != 6 {
		t.Errorf("%d lines", n)
	}
	if bad := regexp.MustCompile(`(src|href)=|url\(|@import|<script`).FindString(text); bad != "" {
		t.Errorf("the page loads something: %s", bad)
	}
	if bad := regexp.MustCompile(`NaN|Inf|%!|ZgotmplZ`).FindString(text); bad != "" {
		t.Errorf("the page has %s", bad)
	}
}

// A run that ended before anything was measured has a page, too.
func TestPageOfNothing(t *testing.T) {
	r := sample()
	r.Points, r.Faults, r.Total, r.Troubles = nil, nil, Outcome{}, nil
	text := html(t, r)
	if bad := regexp.MustCompile(`NaN|Inf|%!|ZgotmplZ`).FindString(text); bad != "" || !strings.Contains(text, "<h1>Nothing was delivered") {
		t.Errorf("%s in %s", bad, text)
	}
}

// Where many faults stand close together, only those numbers are shown that have room.
func TestFlagsHaveRoom(t *testing.T) {
	r := sample()
	r.Faults = nil
	for i := range 60 {
		r.Faults = append(r.Faults, Fault{At: float64(i), What: "x"})
	}
	if n := strings.Count(html(t, r), `class="flag"`); n == 0 || n > 4*25 {
		t.Errorf("%d numbers over four pictures", n)
	}
}

func TestAxes(t *testing.T) {
	for v, want := range map[float64]float64{0: 1, 0.3: 1, 1: 1, 3: 4, 99: 100, 101: 200, 1500: 2000, 70_001: 80_000} {
		if got := roundUp(v); got != want {
			t.Errorf("%v: %v, want %v", v, got, want)
		}
	}
	for span, want := range map[float64]string{
		2:    "0 s, 0.5 s, 1 s, 1.5 s",
		63:   "0 s, 20 s, 40 s, 60 s",
		125:  "0 s, 30 s, 60 s, 90 s, 120 s",
		200:  "0:00, 1:00, 2:00, 3:00",
		4000: "0:00:00, 0:30:00, 1:00:00",
	} {
		var labels []string
		for _, tick := range (&Report{Interval: span}).axisTicks() {
			labels = append(labels, tick.Label)
		}
		if got := strings.Join(labels, ", "); got != want {
			t.Errorf("%v s: %s, want %s", span, got, want)
		}
	}
}

// Values are drawn at the right coordinates, with a gap where there is no value.
func TestCharts(t *testing.T) {
	r := &Report{Interval: 0.5, Points: make([]Point, 4)}
	for i, p := range []struct{ delivered, p50, p99, most float64 }{{0, 1, 10, 20}, {50, 0, 0, 0}, {100, 1, 20, 100}, {150, 10, 100, 100}} {
		r.Points[i] = Point{Delivered: p.delivered, Connected: i, Handshakes: float64(4 - i), Latency: Times{P50: p.p50, P99: p.p99, Max: p.most}}
	}
	var got []string
	for _, c := range r.buildCharts() {
		got = append(got, fmt.Sprintf("%s %v %v", c.Title, c.Marks, c.Ticks))
		for _, l := range c.Lines {
			got = append(got, fmt.Sprintf("%s %s", l.Name, l.Path))
		}
	}
	const ticks = "[{0 0 s} {25 0.5 s} {50 1 s} {75 1.5 s}]"
	want := []string{
		"Messages [{0 0} {50 100} {100 200}] " + ticks,
		`delivered d="M125.0 100.0h0.1L375.0 75.0L625.0 50.0L875.0 25.0"`,
		"Latency [{0 1 ms} {50 10 ms} {100 100 ms}] " + ticks,
		`slowest d="M125.0 34.9h0.1M625.0 0.0h0.1L875.0 0.0"`,
		`99th percentile d="M125.0 50.0h0.1M625.0 34.9h0.1L875.0 0.0"`,
		`median d="M125.0 100.0h0.1M625.0 100.0h0.1L875.0 50.0"`,
		"Clients [{0 0} {50 2} {100 4}] " + ticks,
		`connected d="M125.0 100.0h0.1L375.0 75.0L625.0 50.0L875.0 25.0"`,
		"Handshakes [{0 0} {50 2} {100 4}] " + ticks,
		`handshakes d="M125.0 0.0h0.1L375.0 25.0L625.0 50.0L875.0 75.0"`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	r.Faults = []Fault{{At: 0.5}, {At: 2.5}}
	if s := r.faultViews(); s[0].Left != 25 || s[1].Left != 100 {
		t.Errorf("faults at %v %% and %v %%", s[0].Left, s[1].Left)
	}
}

// The time axis has some labels, however long the run was, and latencies have a unit that fits.
func TestLabels(t *testing.T) {
	for seconds, want := range map[int]string{1: "0 s, 0.5 s", 60: "0 s, 10 s, 20 s, 30 s, 40 s, 50 s", 86400: "0:00:00, 4:00:00, 8:00:00, 12:00:00, 16:00:00, 20:00:00"} {
		var got []string
		for _, tick := range (&Report{Interval: float64(seconds)}).axisTicks() {
			got = append(got, tick.Label)
		}
		if text := strings.Join(got, ", "); text != want {
			t.Errorf("%d s: %s, want %s", seconds, text, want)
		}
	}
	for e, want := range map[float64]string{-2: "10 µs", -1: "100 µs", 0: "1 ms", 2: "100 ms", 3: "1 s", 4: "10 s"} {
		if got := formatPowerOfTen(e); got != want {
			t.Errorf("10 to the %v ms: %s, want %s", e, got, want)
		}
	}
}

func TestPageSaysWhetherTheExpectationsPassed(t *testing.T) {
	t.Parallel()
	for condition, want := range map[string]string{"missed=10": "The test passed", "missed=0": "The test failed", "missed=1": "but missed is 10"} {
		r := sample()
		r.Faults = nil
		r.Expectations = mustExpect(t, condition)
		var page strings.Builder
		if err := r.WriteHTML(&page); err != nil || !strings.Contains(page.String(), want) {
			t.Errorf("%s: got the error %v, and no %q", condition, err, want)
		}
	}
}
