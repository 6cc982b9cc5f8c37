package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func mustExpect(t *testing.T, condition string) []Expectation {
	t.Helper()
	e, err := ParseExpectation(condition)
	if err != nil {
		t.Fatal(err)
	}
	return []Expectation{e}
}

// withRealClient returns a report of 100 imitations that have noticed nothing of a fault, and of one real client.
func withRealClient(got Deliveries) *Report {
	r := sample()
	imitations := Group{Kind: r.Total.Groups[0].Kind, Clients: 100, Deliveries: Deliveries{Delivered: 10_000}}
	r.Total = Outcome{Published: 100, Deliveries: imitations.Deliveries, Groups: []Group{imitations, {Kind: Kind{RealClient: 1}, Clients: 1, Deliveries: got}}}
	r.Total.Deliveries.add(got)
	r.Faults = []Fault{{At: 10, What: "kill", Outcome: r.Total}}
	r.RealClients = []RealClient{{Command: "open <page>"}}
	return r
}

func TestLossesOfARealClientDoNotDrown(t *testing.T) {
	t.Parallel()
	r := withRealClient(Deliveries{Delivered: 48, Missed: 52})
	for condition, want := range map[string]string{
		"missed<1%": "expected missed<1%, but missed is 52 % for real client 1", "missed<=52%": "<nil>", "missed<53": "<nil>", "missed>0.1%": "<nil>",
	} {
		if got := fmt.Sprint(r.Verdict(mustExpect(t, condition))); got != want {
			t.Errorf("%s: got %q, want %q", condition, got, want)
		}
	}
	if want := "Real client 1 missed 52 of 100 messages (52%)"; !strings.HasSuffix(r.headline(), want) {
		t.Errorf("got the headline %q, want it to end with %q", r.headline(), want)
	}
}

func TestNoReportClaimsThatARealClientSurvived(t *testing.T) {
	t.Parallel()
	r := withRealClient(Deliveries{Delivered: 100})
	var text, page, data strings.Builder
	if err := errors.Join(r.Write(&text), r.WriteHTML(&page), json.NewEncoder(&data).Encode(r)); err != nil {
		t.Fatal(err)
	}
	for got, wanted := range map[string][]string{
		text.String(): {realClientNotice, "shared-sessions", " ? ", "open <page>"},
		page.String(): {realClientNotice, "shared-sessions", `"Cut off">?`, "open &lt;page&gt;"},
		data.String(): {`"clients_hit":null`, `"transport":"websocket"`},
	} {
		for _, want := range wanted {
			if !strings.Contains(got, want) || strings.Contains(got, "No client") {
				t.Errorf("got %s, want %q and no claim about all clients", got, want)
			}
		}
	}
}

func TestValuesThatIncludeRealClients(t *testing.T) {
	t.Parallel()
	got := slices.DeleteFunc(Expectable(), func(name string) bool {
		return Expectation{name: name}.NeedsImitations() || strings.Contains(name, ".p")
	})
	if want := "doubled late latency.max missed overtaken silence silence.max"; strings.Join(got, " ") != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
