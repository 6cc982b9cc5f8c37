package chaos

import (
	"regexp"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// sample is the report of a run with two faults.
func sample() *Report {
	kind := Kind{Transport: crowd.WebSocket, Cookies: true, Like: LikeJavaScript}
	hit := Outcome{Hit: 3, Back: Times{Count: 3, P50: 12, P99: 1040, Max: 1040}, Published: 30, Deliveries: Deliveries{Delivered: 990, Missed: 10},
		Latency: Times{Count: 990, P50: 0.4, Max: 2}}
	total := hit
	total.Groups = []Group{{Kind: kind, Clients: 10, Hit: 3, Back: hit.Back, Deliveries: hit.Deliveries}}
	r := &Report{
		URL: "http://127.0.0.1:8080/cometd", Seconds: 60, Clients: 10, Connected: 10, Rooms: 1, Interval: 0.5, Total: total, LateMillis: 1000,
		Faults:   []Fault{{At: 10, Until: 15, What: "docker kill 'a' && echo <b>", Outcome: hit}, {At: 59, What: "reboot", Error: "exit status 1"}},
		Troubles: map[string]int{"closed with 1006": 3},
	}
	for i := range 120 {
		r.Points = append(r.Points, Point{At: float64(i) / 2, Connected: 10, Delivered: 1500, Latency: Times{Count: 5, P50: 0.4, P99: 12, Max: 90}})
	}
	return r
}

func html(t *testing.T, r *Report) string {
	t.Helper()
	var b strings.Builder
	if err := r.WriteHTML(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestPage(t *testing.T) {
	testenv.Heavy(t)
	text := html(t, sample())
	if !strings.HasPrefix(text, "<!doctype html>") {
		t.Errorf("begins with %.20q", text)
	}
	for _, want := range []string{
		"2 faults: 10 of 1,000 deliveries were missed", "3 of 10 clients lost the connection or the session, and all came back.",
		"docker kill &#39;a&#39; &amp;&amp; echo &lt;b&gt;", "This fault failed: exit status 1.", "closed with 1006 (the connection ended without a close frame or an answer)",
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
	if want := "<h1>1 fault: 1 of 10 clients did not come back, 1 of 991 deliveries was missed</h1>"; !strings.Contains(html(t, one), want) {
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
	if bad := regexp.MustCompile(`NaN|Inf|%!|ZgotmplZ`).FindString(text); bad != "" || !strings.Contains(text, "No client was affected") {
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

// Of many faults, only those that affected a client or failed are listed.
func TestSummaryOfManyFaults(t *testing.T) {
	r := sample()
	for range manyFaults {
		r.Faults = append(r.Faults, Fault{At: 59.5, What: "true"})
	}
	var b strings.Builder
	if err := r.Write(&b); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]int{": docker kill": 1, ": reboot": 1, ": true": 0, "\n20 other faults affected no client.\n": 1} {
		if n := strings.Count(b.String(), text); n != want {
			t.Errorf("%q stands there %d times, want %d\n%s", text, n, want, b.String())
		}
	}
}

func TestSentencesOfWhoWasAway(t *testing.T) {
	for want, o := range map[string]Outcome{
		"1 of 10 clients lost the connection or the session, and came back. It was back after 7.0 ms.": {Hit: 1, Back: Times{Count: 1, Max: 7}},
		"1 of 10 clients lost the connection or the session, and did not come back.":                   {Hit: 1, Away: 1},
		"4 of 10 clients lost the connection or the session, and none came back.":                      {Hit: 4, Away: 4},
		"4 of 10 clients lost the connection or the session, and 2 did not come back.":                 {Hit: 4, Away: 2},
		"Half of them were back after 1.0 ms, 99% after 2.0 ms, the last after 3.0 ms.": {
			Hit: 10, Back: Times{Count: 100, P50: 1, P99: 2, Max: 3}},
	} {
		if got := strings.Join(sample().describeOutcome(&o), " "); !strings.Contains(got, want) {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}

// Messages that could not be published do not count as missed.
func TestWhatWasNeverPublished(t *testing.T) {
	r := sample()
	r.Rate, r.Publishers = 1, 10 // for a minute, and 30 were published
	var b strings.Builder
	if err := r.Write(&b); err != nil {
		t.Fatal(err)
	}
	const want = "30 messages could not be published by the end."
	if !strings.Contains(b.String(), "\n"+want+"\n") || !strings.Contains(html(t, r), want) {
		t.Errorf("no word of it: %s", b.String())
	}
	if r.Publishers = 30; r.describeUnpublished() != "" { // the last one of each may be due just then
		t.Error(r.describeUnpublished())
	}
	if r.Publishers, r.Interrupted = 10, true; r.describeUnpublished() != "" {
		t.Errorf("of an interrupted run: %s", r.describeUnpublished())
	}
}

// A failed fault may still have hit clients. If it hit none, the report claims no success for it. A single failed fault does
// not replace the total.
func TestFaultsThatFailed(t *testing.T) {
	r := sample()
	if err := r.Failed(); err == nil || err.Error() != "1 of 2 faults failed; see the report" {
		t.Error(err)
	}
	if got := r.describeFault(&r.Faults[1]); len(got) != 0 {
		t.Errorf("nobody noticed it: %q", got)
	}
	if strings.Contains(html(t, r), "No client was affected") {
		t.Error("the page tells what the fault did that failed")
	}
	r.Faults = r.Faults[:1]
	if err := r.Failed(); err != nil {
		t.Error(err)
	}
	r.Faults[0].Error = "exit status 1"
	if got := r.describeFault(&r.Faults[0]); len(got) != 3 {
		t.Errorf("clients were hit: %q", got)
	}
	var b strings.Builder
	if err := r.Write(&b); err != nil || strings.Count(b.String(), "\nIn total\n") != 1 {
		t.Errorf("%v, %s", err, b.String())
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

// The hint is given once, however many faults affected no client. A fault that failed needs none.
func TestHintWhenAFaultAffectedNoClient(t *testing.T) {
	for quiet, want := range []int{0, 1, 1} {
		r := sample()
		for range quiet {
			r.Faults = append(r.Faults, Fault{At: 59.5, What: "true"})
		}
		var b strings.Builder
		if err := r.Write(&b); err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{b.String(), html(t, r)} {
			if n := strings.Count(text, "may have tested nothing"); n != want {
				t.Errorf("%d such faults: %d hints, want %d\n%s", quiet, n, want, text)
			}
		}
	}
}

func TestHeadlineWhenNothingWasMissed(t *testing.T) {
	for delivered, want := range map[int64]string{0: "No message was missed", 1200: "None of 1,200 deliveries were missed"} {
		var r Report
		r.Total.Delivered = delivered
		if got := r.headline(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestSummary(t *testing.T) {
	r := sample()
	r.Before.Published = 5
	r.Refused, r.Contradicted, r.Stray = map[string]int{"402::session_unknown": 2}, 1, 3
	r.Tool.Bottleneck = "this process was up to 340 ms behind its own clock"
	var b strings.Builder
	if err := r.Write(&b); err != nil {
		t.Fatal(err)
	}
	want := `http://127.0.0.1:8080/cometd: 10 clients in 1 room, 30 messages in 60.0 s

At 10.0 s: docker kill 'a' && echo <b> (over at 15.0 s)
  3 of 10 clients lost the connection or the session, and all came back.
  Half of them were back after 12 ms, the last after 1.04 s.
  10 of 1,000 deliveries after this fault were missed (1%).

At 59.0 s: reboot
  This fault failed: exit status 1.

In total
  3 of 10 clients lost the connection or the session, and all came back.
  Half of them were back after 12 ms, the last after 1.04 s.
  10 of 1,000 deliveries were missed (1%).

             clients  cut off  half back after  99% after  all after  missed  doubled  late
  websocket       10        3            12 ms     1.04 s     1.04 s      10        0     0

A delivery is one message to one client.

Why clients and publishers were disconnected
       3  closed with 1006 (the connection ended without a close frame or an answer)

Why publishes were refused
       2  402::session_unknown (the server no longer knows the session)

1 message was delivered although the publisher got an error.

3 messages were delivered to clients that had not subscribed.

Do not trust the times above: this process was up to 340 ms behind its own clock. Use fewer clients or a lower rate, or run this tool on another machine.
`
	if b.String() != want {
		t.Errorf("%s\nwant\n%s", b.String(), want)
	}
}

// In the list of reasons, an error is not called "refused", which elsewhere in the report stands for publishes.
func TestReasonsAreExplained(t *testing.T) {
	for reason, want := range map[string]string{
		"refused: 402::session_unknown": "got 402::session_unknown (the server no longer knows the session)",
		"closed with 1012":              "closed with 1012 (the server wants the client to reconnect)",
		"connection refused":            "connection refused",
	} {
		if got := explainReason(reason); got != want {
			t.Errorf("%q: %q, want %q", reason, got, want)
		}
	}
}
