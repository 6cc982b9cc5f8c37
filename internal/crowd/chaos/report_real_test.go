package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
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
		page.String(): {realClientNotice, "shared-sessions", `"Cut off">?`, `"Untold">?`, "open &lt;page&gt;"},
		data.String(): {`"clients_hit":null`, `"untold":null`, `"transport":"websocket"`},
	} {
		for _, want := range wanted {
			if !strings.Contains(got, want) || strings.Contains(got, "No client") {
				t.Errorf("got %s, want %q and no claim about all clients", got, want)
			}
		}
	}
}

func TestReportOfRealClientsAloneSaysWhatWasNotTested(t *testing.T) {
	t.Parallel()
	for imitations, wantsNotice := range map[int]bool{0: true, 100: false} {
		r := withRealClient(Deliveries{Delivered: 100})
		r.Clients = imitations
		var text, page strings.Builder
		if err := errors.Join(r.Write(&text), r.WriteHTML(&page)); err != nil {
			t.Fatal(err)
		}
		for _, got := range []string{text.String(), page.String()} {
			if strings.Contains(got, onlyRealClientsNotice) != wantsNotice {
				t.Errorf("with %d imitated clients, got %s; want %q in it: %v", imitations, got, onlyRealClientsNotice, wantsNotice)
			}
		}
	}
}

func TestChartsDrawIsolatedPoints(t *testing.T) {
	t.Parallel()
	var page strings.Builder
	if err := sample().WriteHTML(&page); err != nil {
		t.Fatal(err)
	}
	_, style, _ := strings.Cut(page.String(), ".field path {")
	if style, _, _ = strings.Cut(style, "}"); !strings.Contains(style, "stroke-linecap: round") {
		t.Errorf("the lines have the style %q, want round caps, without which a lone point is a tenth of a pixel wide", style)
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

func TestTextHasNoFiguresAfterAFailedStart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		seconds    float64
		failure    string
		hasFigures bool
	}{
		"a failure at the start": {0, "exited", false},
		"a later failure":        {10, "exited", true},
		"no failure":             {0, "", true},
	} {
		r := withRealClient(Deliveries{})
		r.Seconds = c.seconds
		r.RealClients[0].Failure = c.failure
		r.RealClients[0].Output = []string{"last words"}
		var text strings.Builder
		err := r.Write(&text)
		if got := text.String(); err != nil || !strings.Contains(got, "> last words") || strings.Contains(got, "In total") != c.hasFigures {
			t.Errorf("%s: got %s and the error %v, want the client's output, and figures: %v", name, got, err, c.hasFigures)
		}
	}
}

// The tool does not see the connections of real clients, so it cannot say that a fault has affected none of them.
func TestHintOnUnnoticedFaultsNeedsImitations(t *testing.T) {
	t.Parallel()
	for clients, want := range map[int]bool{100: true, 0: false} {
		r := withRealClient(Deliveries{Delivered: 100})
		r.Clients = clients
		var text strings.Builder
		if err := r.Write(&text); err != nil || strings.Contains(text.String(), "may have tested nothing") != want {
			t.Errorf("with %d imitations, got %s and the error %v, want the hint: %v", clients, &text, err, want)
		}
	}
}

func TestPageWithoutExpectationsHasAVerdictOnlyAfterAFailure(t *testing.T) {
	t.Parallel()
	for failure, want := range map[string]string{"": "", "exited": "The test failed"} {
		r := withRealClient(Deliveries{Delivered: 100})
		r.RealClients[0].Failure = failure
		var page strings.Builder
		err := r.WriteHTML(&page)
		if got := regexp.MustCompile(`The test (passed|failed)`).FindString(page.String()); err != nil || got != want {
			t.Errorf("with the failure %q, got %q and the error %v, want %q", failure, got, err, want)
		}
	}
}
