package confirm

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestEachEventInEachState(t *testing.T) {
	t.Parallel()
	want := map[event][5]state{
		// The columns are confirmed, unasked, asked, interrupted and lost.
		eventSent:        {unasked, unasked, unasked, interrupted, lost},
		eventReplied:     {confirmed, asked, asked, interrupted, lost},
		eventConnected:   {confirmed, unasked, confirmed, interrupted, lost},
		eventVouched:     {confirmed, confirmed, confirmed, interrupted, lost},
		eventInterrupted: {confirmed, interrupted, interrupted, interrupted, lost},
		eventFailed:      {confirmed, lost, lost, lost, lost},
		eventExcused:     {confirmed, unasked, asked, confirmed, lost},
		eventKept:        {confirmed, unasked, asked, unasked, lost},
	}
	for e := range eventKept + 1 {
		for from := range lost + 1 {
			if got := from.after(e); got != want[e][from] {
				t.Errorf("the event %d in the state %d leads to %d, want %d", e, from, got, want[e][from])
			}
		}
	}
}

// never is the time of the last stop if no balancer has stopped.
var never time.Time

// moved returns the tracker as another comet gets it.
func moved(t *testing.T, from *Tracker) *Tracker {
	t.Helper()
	wire, err := json.Marshal(from.Save())
	var saved Saved
	if err != nil || json.Unmarshal(wire, &saved) != nil {
		t.Fatalf("cannot encode %+v: %v", from, err)
	}
	to := New(from.client)
	to.Restore(saved)
	return to
}

func TestReturnFromAWebSocketWithAnUnconfirmedMessage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		how              Ending
		moves, isKept    bool
		sinceStop        time.Duration // 0 if no balancer has stopped
		goesOn, isUnsure bool
	}{
		"a break":                      {how: Broken},
		"a break during a stop":        {how: Broken, sinceStop: time.Second},
		"a page that was frozen":       {how: Interrupted},
		"a stop without a promise":     {how: Interrupted, sinceStop: stopWindow - 1, goesOn: true},
		"a stop that is long past":     {how: Interrupted, sinceStop: stopWindow},
		"a stop with a promise":        {how: Vouched, goesOn: true},
		"a move":                       {how: Interrupted, moves: true, isKept: true, goesOn: true, isUnsure: true},
		"a move and a new connection":  {how: Interrupted, moves: true},
		"a move and a balancer's stop": {how: Interrupted, moves: true, sinceStop: time.Second, goesOn: true},
	} {
		testenv.Run(t, func(t *testing.T) {
			tracker, stop := New(OtherClient), never
			tracker.Pushed()
			tracker.Replied()
			tracker.Detached(c.how)
			if c.moves {
				tracker = moved(t, tracker)
			}
			if c.sinceStop > 0 {
				stop = time.Now().Add(-c.sinceStop)
			}
			overHTTP := *tracker
			tracker.Attached(c.isKept, stop)
			if goesOn := tracker.Connected(Connect{}, stop); goesOn != c.goesOn || tracker.NeedsReply() != c.isUnsure {
				t.Errorf("%s: goes on: %t, needs a reply: %t; want %t and %t", name, goesOn, tracker.NeedsReply(), c.goesOn, c.isUnsure)
			}
			if goesOn := overHTTP.Connected(Connect{IsPoll: true}, stop); !c.isKept && goesOn != c.goesOn {
				t.Errorf("%s: goes on over HTTP: %t, want %t", name, goesOn, c.goesOn)
			}
		})
	}
}

func TestGoodbyeExcusesOnlyARefusedConnect(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retryID     string
		stopIsAfter time.Duration // the response to the poll 4
		goesOn      bool
	}{
		"the next connect was refused": {"6", time.Second, true},
		"the client is distant":        {"6", stopWindow - 1, true},
		"the stop came much later":     {"6", stopWindow, false},
		"the response was a last one":  {"6", -lastPollsTime + 1, true},
		"the stop was over":            {"6", -lastPollsTime, false},
		"the response itself was lost": {"5", time.Second, false},
	} {
		testenv.Run(t, func(t *testing.T) {
			tracker := New(CometD)
			tracker.Connected(Connect{ID: "4", IsPoll: true, IsAlone: true}, never)
			tracker.Responded()
			stop := time.Now().Add(c.stopIsAfter)
			time.Sleep(20 * time.Second)
			retry := Connect{ID: c.retryID, IsPoll: true, IsAlone: true, AsksForNoHold: true}
			for where, tracker := range map[string]*Tracker{"here": tracker, "after a move": moved(t, tracker)} {
				if got := tracker.Connected(retry, stop); got != c.goesOn {
					t.Errorf("%s, %s: goes on: %t, want %t", name, where, got, c.goesOn)
				}
			}
		})
	}
}

func TestIDsThatDoNotCountUpShowNoRetry(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		client     Client
		id, nextID string
		isUrgent   bool
	}{
		"a program always has one id": {OtherClient, "4", "4", true},
		"a program's poll had no id":  {OtherClient, "", "5", true},
		"a library sends no ids":      {CometD, "", "", false},
	} {
		testenv.Run(t, func(t *testing.T) {
			tracker := New(c.client)
			tracker.Connected(Connect{ID: c.id, IsPoll: true, IsAlone: true}, never)
			tracker.Responded()
			time.Sleep(minRetryPause)
			if !tracker.Connected(Connect{ID: c.nextID, IsPoll: true, IsAlone: true, AsksForNoHold: c.isUrgent}, never) {
				t.Errorf("%s: the session ends, want it to go on", name)
			}
		})
	}
}
