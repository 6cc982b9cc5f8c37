package load

import (
	"strings"
	"testing"
)

func TestReportForPeople(t *testing.T) {
	r := Report{
		URL: "http://x/cometd", Transport: WebSocket, Clients: 2, Connected: 1, Rooms: 1, Publishers: 1, Size: 100, OpenSeconds: 0.5, Frozen: 3,
		Memory: Memory{BeforeBytes: 10 << 20, IdleBytes: 20 << 20, IdlePerClient: 10 << 20, Waves: []Wave{
			{Answered: true, Seconds: 1, Bytes: 30 << 20, PerClient: 20 << 20}, {Seconds: 2},
		}},
		Measured:  &Measured{Seconds: 10, Published: 20, Deliveries: 19, PerSecond: 1.9, Latency: Latency{P50: 1, P90: 2, P99: 3, P999: 4, Max: 5}, Lag: 7, ServerCPU: 1, ToolCPU: 2, CPUPerMillion: 3},
		Published: 30, Unanswered: 1, Refused: map[string]int{"403::x": 4}, Delivered: 29, Lost: 5, Doubled: 6, Overtaken: 7, Stray: 8,
		Gone: map[string]int{"closed with 1006": 1},
	}
	var b strings.Builder
	if err := r.Write(&b); err != nil {
		t.Fatal(err)
	}
	want := `http://x/cometd: 2 clients over websocket in 1 room, 1 publisher, 100 bytes per message
opened        1 in 0.50 s
frozen        3 more clients, which read nothing
memory        10.0 MiB before, 20.0 MiB idle: 10240.00 KiB per client
  wave 1      all answered within 1.00 s; 30.0 MiB: 20480.00 KiB per client
  wave 2      NOT all answered within 2.00 s
measured      10.00 s: 20 published, 19 delivered, 2/s
latency       p50 1.00 ms, p90 2.00 ms, p99 3.00 ms, p99.9 4.00 ms, max 5.00 ms
  lag         the publishers were up to 7.0 ms late
CPU time      1.00 s, 3.00 s per million deliveries; this tool 2.00 s
published     30 in the whole run
  unanswered  1
  refused     4: 403::x
delivered     29; lost 5, duplicated 6, out of order 7, stray 8
gone          1: closed with 1006
`
	if b.String() != want {
		t.Errorf("%s\nwant\n%s", b.String(), want)
	}
}

func TestReportHidesTheCredentialsOfItsURL(t *testing.T) {
	t.Parallel()
	r := &run{cfg: Config{URL: "http://kim:sesame@a/cometd?access_token=sesame&v=1"}}
	if got := r.newReport().URL; got != "http://kim:xxxxx@a/cometd?access_token=xxxxx&v=xxxxx" {
		t.Error(got)
	}
}
