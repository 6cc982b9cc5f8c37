package balancer

import (
	"encoding/json"
	"reflect"
	"testing"
)

// Balancers of earlier releases send each other a DrainProgress, so the copy must have all of its fields, under the same names.
func TestProgressTravelsWhole(t *testing.T) {
	t.Parallel()
	whole := DrainProgress{
		Moved: 1, Forced: 2, Denied: 3, Sessions: &MoveResults{Continued: 4, Handshakes: map[string]int64{"link": 5}, Pending: 6},
		Polls: 7, Tunnels: 8, Uploads: 9, Downloads: 10, Done: true, Paused: "why", Overdue: true,
	}
	for field, value := range reflect.ValueOf(whole).Fields() {
		if value.IsZero() {
			t.Errorf("the test does not set %s", field.Name)
		}
	}
	want, _ := json.Marshal(whole)
	if got, _ := json.Marshal(progressForReport(whole)); string(got) != string(want) {
		t.Errorf("got %s in a report, want %s", got, want)
	}
	if got := progressFromReport(progressForReport(whole)); !reflect.DeepEqual(got, whole) {
		t.Errorf("got %+v from a report, want %+v", got, whole)
	}
}
