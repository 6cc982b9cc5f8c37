package chaos

import (
	"strings"
	"testing"
	"time"
)

func TestDeafClientIsBlamedAloneOnlyIfAnotherHasTheLastMessage(t *testing.T) {
	t.Parallel()
	r := newLoneClient(t, Kind{RealClient: 1}, nil).run
	to := r.rooms[0]
	to.Published.Store(1)
	c := &realClient{counted: client{run: r, room: to}}
	const doubt = "had stopped delivering"
	if got := c.explainDeafness(time.Minute); !strings.Contains(got, doubt) {
		t.Errorf("if nobody has the message, got %q, want %q", got, doubt)
	}
	to.addPublishOutcome(0, fateReceived)
	if got := c.explainDeafness(time.Minute); strings.Contains(got, doubt) {
		t.Errorf("if another client has the message, got %q, want no %q", got, doubt)
	}
}

func TestChannelAndFormatAreBlamedBesideBuffering(t *testing.T) {
	t.Parallel()
	r := &run{cfg: Config{Clients: 1}, trial: &trial{}, command: &process{}}
	var report Report
	r.explainTrial(&report)
	for _, want := range []string{"channel", "format", "buffering"} {
		if !strings.Contains(report.CommandError, want) {
			t.Errorf("got %q, want %q", report.CommandError, want)
		}
	}
}

func TestReportOfRealClientsAloneSaysNothingOfConnections(t *testing.T) {
	t.Parallel()
	r := withRealClient(Deliveries{Delivered: 48, Missed: 52})
	r.Clients = 0
	if got := strings.Join(r.describeOutcome(&r.Total), " "); strings.Contains(got, "connection") {
		t.Errorf("got %q, want no claim about connections", got)
	}
}
