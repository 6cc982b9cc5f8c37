package chaos

import (
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// Whatever went wrong has a sentence.
func TestSentences(t *testing.T) {
	r := &Report{Connected: 1200, LateMillis: 1000}
	r.Total.Delivered = 1
	all := Outcome{
		Hit: 1100, Away: 2, Refused: 1, Unknown: 2, Latency: Times{Max: 2500},
		Deliveries: Deliveries{Delivered: 999_999, Missed: 1, Doubled: 2, Late: 3, Overtaken: 1},
	}
	want := []string{
		"1,100 of 1,200 clients lost the connection or the session, and 2 did not come back.",
		"1 of 1,000,000 deliveries was missed (less than 0.01%).",
		"2 deliveries were duplicated: a client got the same message again.",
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
	r.Total.Delivered = 1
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
	r.Publishers = 30
	if r.describeUnpublished() != "" { // the last one of each may be due just then
		t.Error(r.describeUnpublished())
	}
	r.Publishers, r.Interrupted = 10, true
	if r.describeUnpublished() != "" {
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

func TestHintWhenNoFaultAffectedAClient(t *testing.T) {
	quiet := Fault{At: 59.5, What: "true"}
	failed := Fault{At: 20, What: "false", Error: "exit status 1"}
	for name, c := range map[string]struct {
		faults []Fault
		want   int
	}{
		"no fault":            {nil, 0},
		"a failed fault":      {[]Fault{failed}, 0},
		"a kill and a start":  {[]Fault{{Outcome: Outcome{Hit: 1}}, quiet}, 0},
		"a stop and a start":  {[]Fault{{Outcome: Outcome{Moved: 1}}, quiet}, 0},
		"faults of no effect": {[]Fault{failed, quiet, quiet}, 1},
	} {
		r := sample()
		r.Faults = c.faults
		var b strings.Builder
		if err := r.Write(&b); err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{b.String(), html(t, r)} {
			if n := strings.Count(text, "may have tested nothing"); n != c.want {
				t.Errorf("%s: %d hints, want %d\n%s", name, n, c.want, text)
			}
		}
	}
}

// A fault that only moved sessions has tested something, although no client was affected.
func TestSentencesOfMoves(t *testing.T) {
	r := sample()
	r.Faults = []Fault{
		{At: 10, What: "stop one", Outcome: Outcome{Moved: 12}},
		{At: 20, What: "stop another", Outcome: Outcome{Hit: 2, NotMoved: map[movewire.Reason]int{movewire.Login: 2}}},
	}
	var b strings.Builder
	if err := r.Write(&b); err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(b.String()), " ")
	for _, want := range []string{
		"12 sessions continued on another comet, without a handshake.",
		"2 clients had to handshake because the new comet did not accept the login.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from\n%s", want, &b)
		}
	}
	if strings.Contains(text, "may have tested nothing") {
		t.Errorf("the moves do not count as an effect:\n%s", &b)
	}
}

func TestHeadlineWhenNothingWasMissed(t *testing.T) {
	for delivered, want := range map[int64]string{0: "Nothing was delivered, so the run has failed; if only your backend may publish, use --publish-with", 1200: "The longest silence was 0.0 ms, and none of 1,200 deliveries were missed"} {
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
	want := `The longest silence was 1.10 s, and 10 of 1,000 deliveries were missed.

http://127.0.0.1:8080/cometd: 10 clients in 1 room, 30 messages in 60.0 s

At 10.0 s: docker kill 'a' && echo <b> (over at 15.0 s)
  3 of 10 clients lost the connection or the session, and all came back.
  Half of them were back after 12 ms, the last after 1.04 s.
  10 of 1,000 deliveries after this fault were missed (1%).

At 59.0 s: reboot
  This fault failed: exit status 1.

In total
             clients  silence  cut off  half back after  99% after  all after  missed  untold  duplicated  late
  websocket       10   1.10 s        3            12 ms     1.04 s     1.04 s      10       0           0     0

A delivery is one message to one client.

Why clients and publishers were disconnected
       3  closed with 1006 (the connection ended without a close frame or a response)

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
