package cluster

import "testing"

// A comet that falls silent while its sessions move away may only be paused.
func TestCometThatMovesSessionsHasLeftOnlyAfterItsGoodbye(t *testing.T) {
	t.Parallel()
	n := tableNode("a", "1", 1)
	n.State = Leaving
	n.MoveKey = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	stops, goes := eventFor(n, false), eventFor(n, true)
	goodbye := event{member: n.memberName(), goodbye: true}
	for name, tt := range map[string]struct {
		events []event
		want   string
	}{
		"no goodbye":                    {[]event{stops, goes}, "a/1:failed"},
		"a goodbye by itself":           {[]event{stops, goodbye, goes}, "a/1:left"},
		"a goodbye with an update":      {[]event{withGoodbye(stops), goes}, "a/1:left"},
		"a goodbye with the departure":  {[]event{stops, withGoodbye(goes)}, "a/1:left"},
		"a goodbye after the departure": {[]event{stops, goes, goodbye}, "a/1:left"},
	} {
		table := newTable(10)
		for _, ev := range tt.events {
			table.must(t, ev)
		}
		if got := states(table.buildView()); got != tt.want {
			t.Errorf("%s: got the view %q, want %q", name, got, tt.want)
		}
	}
}
