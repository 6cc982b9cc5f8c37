package load

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/crowd"
)

func TestRoom(t *testing.T) {
	r := newRoom("x", 0, 2)
	r.members.Store(2)
	ask := func(seq int64, want bool) {
		t.Helper()
		if all, _ := r.isDelivered(seq); all != want {
			t.Errorf("%d settled: %v", seq, all)
		}
	}
	a, b := r.beginMessage(1), r.beginMessage(2)
	r.countDelivery(a)
	ask(a, false)
	r.countDelivery(a)
	ask(a, true)
	ask(b, false)
	select {
	case <-r.arrived:
	default:
		t.Error("nobody is told")
	}
	r.countDelivery(a) // of no use to the next in its slot
	c := r.beginMessage(3)
	r.countDelivery(a)
	r.countDelivery(c)
	ask(c, false)
	if _, sent := r.isDelivered(c); sent != 3 {
		t.Errorf("sent at %v", sent)
	}
	r.countRefusal(c)
	ask(c, true)
	r.countRefusal(b)
	var s crowd.Seen
	if n := r.countMissing(&s); n != 1 {
		t.Errorf("%d missing, want the one that was not refused", n)
	}
	s.Add(b) // delivered although it was refused
	if n := r.countMissing(&s); n != 1 {
		t.Errorf("%d missing", n)
	}
}

// Deliveries to a member that has left are not waited for. All other counts stay right.
func TestALeavingMember(t *testing.T) {
	r := newRoom("x", 0, 4)
	r.members.Store(2)
	var s crowd.Seen
	got, without := r.beginMessage(1), r.beginMessage(2)
	s.Add(got)
	r.countDelivery(got)
	r.removeMember(&s)
	after := r.beginMessage(3)
	for seq, want := range map[int64]bool{got: false, without: false, after: false} {
		if all, _ := r.isDelivered(seq); all != want {
			t.Errorf("%d settled: %v", seq, all)
		}
	}
	for _, seq := range []int64{got, without, after} { // come to the one that is left
		r.countDelivery(seq)
		if all, _ := r.isDelivered(seq); !all {
			t.Errorf("%d is waited for", seq)
		}
	}
}

func TestValidateReportsAll(t *testing.T) {
	c := DefaultConfig()
	if err := c.Validate(); err != nil {
		t.Fatal(err)
	}
	c = Config{Transport: "pigeon", Frozen: -1, Publishers: 2, Window: -1, Size: crowd.MinSize - 1, Duration: -1, WarmUp: -1, Waves: -1, Settle: -1, PID: -1}
	err := c.Validate()
	for _, setting := range []string{"transport", "clients", "frozen", "rooms", "publishers", "rate", "window", "size", "duration", "warm-up", "waves", "settle", "at-once", "timeout", "pid"} {
		if err == nil || !strings.Contains("\n"+err.Error(), "\n"+setting+": ") {
			t.Errorf("no word of %s in\n%v", setting, err)
		}
	}
}

func TestFits(t *testing.T) {
	c := DefaultConfig()
	c.Clients, c.Publishers = 1000, 10
	if err := c.checkDescriptors(1010 + reservedDescriptors); err != nil {
		t.Error(err)
	}
	err := c.checkDescriptors(1010 + reservedDescriptors - 1)
	if err == nil || !strings.Contains(err.Error(), "use at most 999 clients") {
		t.Error(err)
	}
	if err := c.checkDescriptors(20); err == nil || strings.Contains(err.Error(), "at most") {
		t.Error(err)
	}
	c.Transport = LongPolling
	if c.descriptorsNeeded() != 1000+2*10+50+reservedDescriptors {
		t.Errorf("%d files", c.descriptorsNeeded())
	}
}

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
delivered     29; lost 5, doubled 6, overtaken 7, stray 8
gone          1: closed with 1006
`
	if b.String() != want {
		t.Errorf("%s\nwant\n%s", b.String(), want)
	}
}
