package balancer

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/upstream"
)

func TestFaults(t *testing.T) {
	for s := range upstream.Stage(upstream.Stages) {
		for _, c := range []struct {
			kind   fleet.Kind
			reused bool
			want   map[upstream.Stage]fleet.Fault
		}{
			{fleet.KindBayeux, false, map[upstream.Stage]fleet.Fault{
				upstream.DialTimeout: fleet.FaultDial, upstream.Unreachable: fleet.FaultDial, upstream.TLSTimeout: fleet.FaultDial, upstream.Unsent: fleet.FaultReset,
				upstream.Sent: fleet.FaultReset, upstream.Answering: fleet.FaultBroken, upstream.Timeout: fleet.FaultTimeout,
			}},
			{fleet.KindBayeux, true, map[upstream.Stage]fleet.Fault{
				upstream.DialTimeout: fleet.FaultDial, upstream.Unreachable: fleet.FaultDial, upstream.TLSTimeout: fleet.FaultDial, upstream.Answering: fleet.FaultBroken, upstream.Timeout: fleet.FaultTimeout,
			}},
			{fleet.KindPage, false, map[upstream.Stage]fleet.Fault{upstream.DialTimeout: fleet.FaultDial, upstream.Unreachable: fleet.FaultDial, upstream.TLSTimeout: fleet.FaultDial}},
		} {
			if got := faultOf(s, c.kind, c.reused); got != c.want[s] {
				t.Errorf("%v, reused %v: %q, want %q", s, c.reused, got, c.want[s])
			}
		}
	}
	for status, want := range map[int][2]fleet.Fault{ // of a message, of a poll
		200: {}, 302: {}, 400: {}, 404: {}, 408: {}, 429: {}, 501: {}, 505: {},
		500: {fleet.FaultStatus, ""}, 502: {fleet.FaultStatus, fleet.FaultStatus}, 503: {fleet.FaultStatus, fleet.FaultStatus}, 504: {fleet.FaultStatus, fleet.FaultStatus},
	} {
		if got := [2]fleet.Fault{faultOfStatus(status, fleet.KindBayeux, false), faultOfStatus(status, fleet.KindBayeux, true)}; got != want {
			t.Errorf("%d: %q, want %q", status, got, want)
		}
		if got := faultOfStatus(status, fleet.KindPage, false); got != "" {
			t.Errorf("%d of a page: %q", status, got)
		}
	}
}

// One client whose every request fails, whatever sessions it names, ejects nobody; nor
// do polls that were superseded. When clients of several addresses fail, the comet is
// suspect and checked at once; it answers, and is well again.
func TestOneBadClientEjectsNobody(t *testing.T) {
	t.Parallel()
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		switch {
		case strings.Contains(string(body), `"id":"break"`):
			conn, _ := hijack(w)
			reset(conn)
		case strings.Contains(string(body), `"id":"500"`):
			w.WriteHeader(http.StatusInternalServerError)
		default:
			ok(w, r)
		}
	})
	cfg := quick()
	cfg.CheckInterval = time.Hour // it is what clients find out that counts
	cfg.Outliers.PassiveWindow = time.Hour
	cfg.TrustedProxies = []string{"127.0.0.1"}
	b := run(t, cfg, gossipOf(a, newFakeComet(t, "b", ok)))
	faults := func(what fleet.Fault) float64 { return count(t, b.metrics.faults.WithLabelValues("a", string(what))) }
	suspected := b.metrics.transitions.WithLabelValues("a", lifecycle.Suspect.String(), string(lifecycle.CausePassive))
	checks := b.metrics.checks.WithLabelValues("a", string(healthcheck.OK))

	for range 20 {
		if r := b.post(publish("break", a.clientID())).one(t); r.Error != "502::comet_lost" {
			t.Fatalf("%+v", r)
		}
	}
	if n := faults(fleet.FaultReset); n != 20 {
		t.Errorf("%v faults were seen", n)
	}
	for i := range 20 {
		b.post(connect("500", a.clientID()), fmt.Sprintf("X-Forwarded-For: 198.51.100.%d", i))
	}
	if n := faults(fleet.FaultStatus); n != 0 {
		t.Errorf("%v faults were seen in polls that were superseded", n)
	}
	if n, asked := count(t, suspected), count(t, checks); n != 0 || asked != 1 {
		t.Fatalf("suspected %v times, checked %v times", n, asked)
	}
	for i := range 3 { // the one from before counts for two
		b.post(publish("500", a.clientID()), fmt.Sprintf("X-Forwarded-For: 192.0.2.%d", i))
	}
	if n := count(t, suspected); n != 1 {
		t.Errorf("suspected %v times", n)
	}
	b.untilState(a, lifecycle.Healthy)
	if n := count(t, checks); n != 2 {
		t.Errorf("checked %v times", n)
	}
}

// A comet that resets each new connection under its clients, and does not answer its
// checks either, is first suspect and then down: its polls are answered.
func TestSuspectThenDown(t *testing.T) {
	t.Parallel()
	var ill atomic.Bool
	a := newFakeComet(t, "a", ok)
	cfg := quick()
	cfg.CheckInterval = time.Hour
	cfg.TrustedProxies = []string{"127.0.0.1"}
	cfg.Outliers.PassiveFailures = 2
	b := run(t, cfg, gossipOf(a, newFakeComet(t, "b", ok)))
	a.unwell(&ill)
	ill.Store(true)
	for i := range 2 {
		b.post(publish("1", a.clientID()), fmt.Sprintf("X-Forwarded-For: 192.0.2.%d", i))
	}
	b.untilState(a, lifecycle.Down)
	if n := count(t, b.metrics.transitions.WithLabelValues("a", lifecycle.Suspect.String(), string(lifecycle.CausePassive))); n != 1 {
		t.Errorf("suspected %v times", n)
	}
	if r := b.post(connect("1", a.clientID())).one(t); r.Error != "402::session_unknown" {
		t.Errorf("%+v", r)
	}
	ill.Store(false)
	b.untilState(a, lifecycle.Healthy)
}
