package chaos

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

// A client that notices late that it was cut off was not connected meanwhile.
func TestWhoNoticesLateWasAway(t *testing.T) {
	at := func(n float64) time.Duration { return time.Hour + time.Duration(n*float64(100*time.Millisecond)) }
	c := newTally(make([]Kind, 1), time.Second, time.Second) // with an interval of 100 ms
	c.addConnected(3, time.Minute)
	c.markStart(at(0))
	c.addConnected(-1, at(4.5))
	c.countCutOff(at(2.5), at(4.5))
	c.addConnected(1, at(6.5))
	c.addConnected(-1, at(7.5))
	c.countCutOff(at(-9), at(0.5)) // within one interval
	var got []int
	for _, p := range c.reportPoints(at(7.9)) {
		got = append(got, p.Connected)
	}
	if want := []int{3, 3, 2, 2, 2, 2, 3, 2}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// A message due within a second before a fault is attributed to it. Earlier ones are not, however late they arrive.
func TestWithWhichFaultAMessageCounts(t *testing.T) {
	const s = time.Second
	for due, want := range map[time.Duration]int{8900 * time.Millisecond: 0, 9100 * time.Millisecond: 1, 18900 * time.Millisecond: 1, 19100 * time.Millisecond: 2, 30 * s: 2} {
		tally := newTally(make([]Kind, 2), s, time.Minute)
		tally.markStart(0)
		tally.beginWindow("first", 10*s)
		tally.beginWindow("second", 20*s)
		tally.countDelivery(1, due, due+s, func(d *Deliveries) { d.Delivered++ })
		tally.countDelivery(1, due, due+30*s, func(d *Deliveries) { d.Delivered++; d.Overtaken++ })
		tally.updateCounts(1, due, func(d *Deliveries) { d.Missed++ })
		// Four messages that were due at once: one taken, one refused, one refused that came all the same, and one of which nothing is known.
		r := &run{tally: tally, rooms: []*room{{first: due, fates: make([]atomic.Uint32, 4)}}}
		r.rooms[0].Published.Store(4)
		r.rooms[0].addPublishOutcome(0, fateConfirmed)
		r.rooms[0].addPublishOutcome(1, fateRefused)
		r.rooms[0].addPublishOutcome(2, fateRefused|fateReceived)
		windows := *tally.windows.Load()
		for i, p := range r.countPublishes(windows) {
			counted, fate := Deliveries{}, publishCounts{}
			if i == want {
				counted, fate = Deliveries{Delivered: 2, Missed: 1, Late: 1, Overtaken: 1}, publishCounts{published: 4, refused: 1, unknown: 1, contradicted: 1}
			}
			if got := windows[i].groups[1].Deliveries; got != counted || p != fate {
				t.Errorf("due at %v, part %d: %+v and %+v, want %+v and %+v", due, i, got, p, counted, fate)
			}
			if n := windows[i].latency.percentiles().Count; n != counted.Delivered {
				t.Errorf("due at %v, part %d: %d latencies", due, i, n)
			}
		}
	}
}

// A message that was due at 1 s, and that its publisher had to keep until 15 s, is missed because of the fault at 10 s. A client that it did
// not reach is away since then, not since it was due.
func TestWhatIsPublishedLate(t *testing.T) {
	const s = time.Second
	c := newLoneClient(t, Kind{Like: LikeJavaScript}, nil)
	first, second := c.run.tally.beginWindow("holds it back", 0), c.run.tally.beginWindow("cuts clients off", 10*s)
	for seq := range int64(3) {
		c.room.markSent(seq, 15*s)
	}
	c.room.addPublishOutcome(1, fateReceived)
	c.room.addPublishOutcome(2, fateRefused)
	c.everConnected, c.failure = true, &failure{step: stepConnect, refused: true}
	c.markDisconnected(17 * s)
	if c.awaySince != 15*s {
		t.Errorf("away since %v", c.awaySince)
	}
	c.run.countMissed()
	all := c.run.countPublishes(*c.run.tally.windows.Load())
	if got := all[2]; first.groups[0].Missed != 0 || second.groups[0].Missed != 1 || got != (publishCounts{published: 3, refused: 1, unknown: 1}) {
		t.Errorf("%+v, then %+v; %+v", first.groups[0], second.groups[0], all)
	}
}

// The busiest second is a sliding window within the requested period.
func TestBusiestSecond(t *testing.T) {
	const ms = time.Millisecond
	tally := newTally(nil, time.Second, 10*time.Second)
	tally.countHandshake(time.Minute) // before the publishing: it is not counted
	begin := time.Hour
	tally.markStart(begin)
	for at, n := range map[time.Duration]int{50 * ms: 3, 950 * ms: 4, 1050 * ms: 5, 4050 * ms: 7, time.Minute: 1} {
		for range n {
			tally.countHandshake(begin + at)
		}
	}
	for _, c := range []struct {
		from, to  time.Duration
		all, peak int
	}{
		{-time.Minute, time.Minute, 20, 9}, {0, 1000 * ms, 7, 7}, {500 * ms, 3000 * ms, 9, 9}, {1000 * ms, 4000 * ms, 5, 5}, {2000 * ms, 5000 * ms, 7, 7}, {5000 * ms, 6000 * ms, 0, 0},
	} {
		if all, peak := tally.handshakesBetween(begin+c.from, begin+c.to); all != c.all || peak != c.peak {
			t.Errorf("%v to %v: %d, %d in a second; want %d, %d", c.from, c.to, all, peak, c.all, c.peak)
		}
	}
}

// On the time axis a message's latency stands where it was due, and its delivery where it came. Rates are per second.
func TestTimeAxis(t *testing.T) {
	const ms = time.Millisecond
	tally := newTally(make([]Kind, 1), time.Second, 80*time.Second) // with an interval of 200 ms
	tally.addConnected(4, time.Minute)
	begin := time.Hour
	tally.markStart(begin)
	tally.pointAt(begin + 250*ms).published.Add(3)
	tally.countDelivery(0, begin+250*ms, begin+650*ms, func(d *Deliveries) { d.Delivered++ })
	tally.addConnected(-4, begin+410*ms)
	tally.countHandshake(begin + 450*ms)
	tally.countHandshake(begin + 550*ms)
	tally.addConnected(1, begin+610*ms)
	var got []string
	for _, p := range tally.reportPoints(begin + 900*ms) {
		got = append(got, fmt.Sprintf("%.1f: %d connected, %.0f published, %.0f delivered, %.0f handshakes, %d latencies",
			p.At, p.Connected, p.Published, p.Delivered, p.Handshakes, p.Latency.Count))
	}
	want := []string{
		"0.0: 4 connected, 0 published, 0 delivered, 0 handshakes, 0 latencies",
		"0.2: 4 connected, 15 published, 0 delivered, 0 handshakes, 1 latencies",
		"0.4: 0 connected, 0 published, 0 delivered, 10 handshakes, 0 latencies",
		"0.6: 1 connected, 0 published, 5 delivered, 0 handshakes, 0 latencies",
		"0.8: 1 connected, 0 published, 0 delivered, 0 handshakes, 0 latencies",
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q\nwant %q", got, want)
	}
	// What comes after the last point counts with it.
	tally.countDelivery(0, begin, begin+time.Hour, func(d *Deliveries) { d.Delivered++ })
	if all := tally.reportPoints(begin + time.Hour); all[len(all)-1].Delivered != 5 {
		t.Errorf("%+v", all[len(all)-1])
	}
}

// Of two clients that come at once, one may be counted a little late. The later points have both all the same.
func TestWhoIsCountedLateIsConnected(t *testing.T) {
	const ms = time.Millisecond
	tally := newTally(nil, time.Second, time.Second) // with an interval of 100 ms
	tally.markStart(0)
	tally.addConnected(1, 210*ms)
	tally.addConnected(1, 190*ms)
	if all := tally.reportPoints(500 * ms); all[1].Connected > 1 || all[2].Connected != 2 || all[5].Connected != 2 {
		t.Errorf("%+v", all)
	}
}

// Handshakes in the last moment of a run are counted.
func TestHandshakesOfTheLastMoment(t *testing.T) {
	r := newLoneClient(t, Kind{}, nil).run
	r.tally.markStart(r.now())
	r.tally.countHandshake(r.now())
	report := r.newReport()
	r.finishReport(report, r.now())
	if report.Total.Handshakes != 1 || report.Before.Handshakes != 1 {
		t.Errorf("%d handshakes in all, %d before the first fault, want 1", report.Total.Handshakes, report.Before.Handshakes)
	}
}

// Percentiles are accurate to two digits. Negative and huge durations are counted, too.
func TestPercentiles(t *testing.T) {
	var odd, even, all histogram
	for ms := range 100 {
		half := &odd
		if ms%2 == 1 { // 2, 4, 6 ...
			half = &even
		}
		half.add(time.Duration(ms+1) * time.Millisecond)
	}
	all.merge(odd)
	all.merge(even)
	all.merge(histogram{})
	got := all.percentiles()
	for _, c := range []struct{ got, want float64 }{{got.P50, 50}, {got.P90, 90}, {got.P99, 99}, {got.Max, 100}} {
		if c.got < c.want*0.99 || c.got > c.want*1.01 {
			t.Errorf("%+v: %v, want %v", got, c.got, c.want)
		}
	}
	all.add(-time.Second)
	all.add(48 * time.Hour)
	if got := all.percentiles(); got.Count != 102 || int(got.Max/3600_000*100+0.5) != 100 {
		t.Errorf("%+v", got)
	}
	if got := (&histogram{}).percentiles(); got != (Times{}) {
		t.Errorf("of nothing: %+v", got)
	}
}
