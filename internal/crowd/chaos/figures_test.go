package chaos

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/crowd"
)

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

// Each name in an expectation selects the right figure, and each operator compares correctly.
func TestEachExpectation(t *testing.T) {
	r := &Report{Clients: 100, Connected: 98, Stray: 3, Total: Outcome{
		Hit: 4, Away: 5, Refused: 6, Unknown: 7, HandshakePeak: 8, Deliveries: Deliveries{Delivered: 90, Missed: 10, Doubled: 11, Late: 12, Overtaken: 13},
		Back: Times{P50: 21, P90: 22, P99: 23, Max: 24}, Latency: Times{P50: 31, P90: 32, P99: 33, Max: 34},
	}}
	want := map[string]string{
		"absent": "2", "stray": "3", "hit": "4", "away": "5", "refused": "6", "unknown": "7", "handshakes.peak": "8", "missed": "10", "doubled": "11", "late": "12", "overtaken": "13",
		"back.p50": "21ms", "back.p90": "22ms", "back.p99": "23ms", "back.max": "24ms", "latency.p50": "31ms", "latency.p90": "32ms", "latency.p99": "33ms", "latency.max": "34ms",
	}
	if names := slices.Sorted(maps.Keys(want)); !slices.Equal(names, Expectable()) {
		t.Fatalf("%q can be expected, want %q", Expectable(), names)
	}
	for name, value := range want {
		for op, holds := range map[string]bool{"=": true, "<=": true, ">=": true, "<": false, ">": false} {
			e, err := ParseExpectation(name + op + value)
			if err != nil {
				t.Fatal(err)
			}
			if err := r.Check([]Expectation{e}); (err == nil) != holds {
				t.Errorf("%s: %v", e, err)
			}
		}
	}
	// A percentage refers to all expected deliveries.
	e, err := ParseExpectation("missed=10%")
	if err == nil {
		err = r.Check([]Expectation{e})
	}
	if err != nil {
		t.Error(err)
	}
}

// Whatever went wrong has a sentence.
func TestSentences(t *testing.T) {
	r := &Report{Connected: 1200, LateMillis: 1000}
	all := Outcome{
		Hit: 1100, Away: 2, Refused: 1, Unknown: 2, Latency: Times{Max: 2500},
		Deliveries: Deliveries{Delivered: 999_999, Missed: 1, Doubled: 2, Late: 3, Overtaken: 1},
	}
	want := []string{
		"1,100 of 1,200 clients lost the connection or the session, and 2 did not come back.",
		"1 of 1,000,000 deliveries was missed (less than 0.01%).",
		"2 deliveries were doubled: a client got the same message again.",
		"3 deliveries were more than 1.00 s late; the slowest took 2.50 s.",
		"1 delivery was out of order.",
		"1 publish was refused by the server.",
		"2 published messages got no reply and reached no client (counted as unknown, not as missed).",
	}
	if got := r.describeOutcome(&all); !slices.Equal(got, want) {
		t.Errorf("%q\nwant %q", got, want)
	}
	for _, o := range []Outcome{{Hit: 1}, {Refused: 1}, {Unknown: 1}, {Deliveries: Deliveries{Missed: 1}}, {Deliveries: Deliveries{Doubled: 1}}, {Deliveries: Deliveries{Late: 1}}, {Deliveries: Deliveries{Overtaken: 1}}} {
		if got := r.describeOutcome(&o); len(got) < 2 {
			t.Errorf("%+v: %q", o, got)
		}
	}
}

// The summary mentions clients that never connected, and an interruption. Groups are named by how they differ.
func TestSummaryOfAnOddRun(t *testing.T) {
	r := &Report{URL: "http://x/", Clients: 3, Connected: 2, Rooms: 1, Seconds: 1, Interrupted: true, Troubles: map[string]int{"a": 1, "b": 12}}
	for _, ack := range []bool{true, false} {
		r.Total.Groups = append(r.Total.Groups, Group{Kind: Kind{Transport: crowd.WebSocket, Ack: ack, Like: LikeFaye}, Clients: 1})
	}
	var b strings.Builder
	if err := r.Write(&b); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"http://x/: 2 clients in 1 room, 0 messages in 1.00 s (interrupted)\n1 client could not connect at all.\n", "\nIn total\n  No client was affected",
		"  websocket, ack  ", "  websocket, no ack  ", "      12  b\n       1  a\n",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in\n%s", want, b.String())
		}
	}
}
