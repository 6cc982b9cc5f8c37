package chaos

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestExpectations(t *testing.T) {
	var r Report
	r.Clients, r.Connected = 10, 9
	r.Total.Missed, r.Total.Delivered, r.Total.Back = 5, 995, Times{P99: 480, Max: 1200}
	for text, want := range map[string]string{
		"missed=5":               "",
		"missed == 5":            "",
		"missed=0":               "expected missed=0, but missed is 5",
		"missed<0.6%":            "",
		"missed < 0.5 %":         "expected missed < 0.5 %, but missed is 0.5 %",
		"back.p99<500ms":         "",
		"back.p99 < 0.4s":        "expected back.p99 < 0.4s, but back.p99 is 480 ms",
		"back.max<=1.2s":         "",
		"back.max>=1.2s":         "",
		"back.max>1.2s":          "expected back.max>1.2s, but back.max is 1.20 s",
		"Doubled=0":              "",
		"absent=0":               "expected absent=0, but absent is 1",
		"handshakes.peak<1":      "",
		"back.p99":               `"back.p99" has no comparison; write it like missed=0 or back.p99<500ms`,
		"back.p99<500":           `"back.p99<500": "500" is not a time like 500ms`,
		"missed<few":             `"missed<few" has no number after the <`,
		"hit<5%":                 `"hit<5%" has no number after the <`,
		"mist=0":                 `"mist=0": unknown value "mist"; use one of absent, arrivals.failed, `,
		"latency.p50<1ms":        "",
		"refused=0":              "",
		"back.p99<500ms;missed=": `"back.p99<500ms;missed=": "500ms;missed=" is not a time like 500ms`,
	} {
		e, err := ParseExpectation(text)
		if err == nil {
			err = r.Check([]Expectation{e})
		}
		if (err == nil && want != "") || (err != nil && (want == "" || !strings.HasPrefix(err.Error(), want))) {
			t.Errorf("%s: %v\nwant %s", text, err, want)
		}
	}
}

// Each name in an expectation selects the right figure, and each operator compares correctly.
func TestEachExpectation(t *testing.T) {
	r := &Report{Clients: 100, Connected: 98, Stray: 3, Total: Outcome{
		Hit: 4, Moved: 9, Away: 5, Refused: 6, Unknown: 7, HandshakePeak: 8, Deliveries: Deliveries{Delivered: 90, Missed: 10, Untold: 1, Doubled: 11, Late: 12, Overtaken: 13},
		Back: Times{P50: 21, P90: 22, P99: 23, Max: 24}, Latency: Times{P50: 31, P90: 32, P99: 33, Max: 34},
		Silence: Times{P50: 41, P90: 42, P99: 43, Max: 44}, Arrivals: Arrivals{Failed: 14, Retried: 15, Wait: Times{Count: 20, P50: 51, P90: 52, P99: 53, Max: 54}},
	}}
	want := map[string]string{
		"untold": "1", "absent": "2", "stray": "3", "hit": "4", "moved": "9", "away": "5", "refused": "6", "unknown": "7", "handshakes.peak": "8", "missed": "10", "doubled": "11", "late": "12", "overtaken": "13",
		"back.p50": "21ms", "back.p90": "22ms", "back.p99": "23ms", "back.max": "24ms", "latency.p50": "31ms", "latency.p90": "32ms", "latency.p99": "33ms", "latency.max": "34ms",
		"silence.p50": "41ms", "silence.p90": "42ms", "silence.p99": "43ms", "silence.max": "44ms", "silence": "44ms",
		"arrivals.p50": "51ms", "arrivals.p90": "52ms", "arrivals.p99": "53ms", "arrivals.max": "54ms", "arrivals.failed": "14", "arrivals.retried": "15",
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
