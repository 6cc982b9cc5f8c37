package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// This file has what reports say about real clients. Only their output is known, so no report says whether a fault has hit one.

// RealClient is a command of Config.SubscribeWith. Its figures are in the [Group] with its number.
type RealClient struct {
	Command string `json:"command"`
	// Failure says why it has failed the run, and Output is then the last lines that it has printed.
	Failure string   `json:"failure,omitempty"`
	Output  []string `json:"last_output,omitempty"`
}

const realClientNotice = "The tool cannot see whether a fault hit a real client, and all of them may use one server. So break every server in turn."

// The publisher and the real clients usually have one address, and so one server.
const onlyRealClientsNotice = "With --clients 0, the run does not show whether the servers exchange messages. Check that with: comet health URL1 URL2"

// IsReal reports whether the kind is that of a real client.
func (k Kind) IsReal() bool { return k.RealClient > 0 }

// MarshalJSON writes null for what is not known of a real client.
func (g Group) MarshalJSON() ([]byte, error) {
	type plain Group // It lacks this method.
	if !g.IsReal() {
		return json.Marshal(plain(g))
	}
	return json.Marshal(struct {
		plain
		Transport any `json:"transport"`
		Ack       any `json:"ack"`
		Cookies   any `json:"cookies"`
		Like      any `json:"like"`
		Hit       any `json:"clients_hit"`
		Away      any `json:"clients_still_away"`
		Back      any `json:"back"`
		Untold    any `json:"untold"`
	}{plain: plain(g)})
}

// cutOff returns the table's entry for the clients that were hit.
func (g Group) cutOff() string {
	if g.IsReal() {
		return "?"
	}
	return fmt.Sprint(g.Hit)
}

// untoldEntry returns the table's entry for the untold deliveries.
func (g Group) untoldEntry() string {
	if g.IsReal() {
		return "?"
	}
	return fmt.Sprint(g.Untold)
}

// ImitationNoun returns what the report calls one of the tool's own clients.
func (r *Report) ImitationNoun() string {
	if len(r.RealClients) > 0 {
		return "imitated client"
	}
	return "client"
}

func (r *Report) hasOnlyRealClients() bool { return r.Clients == 0 && len(r.RealClients) > 0 }

// DescribeClients says how many clients have taken part.
func (r *Report) DescribeClients() string {
	imitations := countNoun(r.Connected, r.ImitationNoun())
	realClients := countNoun(len(r.RealClients), "real client")
	switch {
	case len(r.RealClients) == 0:
		return imitations
	case r.hasOnlyRealClients():
		return realClients
	}
	return imitations + " and " + realClients
}

func (r *Report) realClientFailures() (all []string) {
	for i, c := range r.RealClients {
		if c.Failure != "" {
			all = append(all, fmt.Sprintf("real client %d %s", i+1, c.Failure))
		}
	}
	return all
}

// describeRealLosses returns a sentence for each real client that has missed messages.
func (o *Outcome) describeRealLosses() (all []string) {
	for _, g := range o.Groups {
		if g.IsReal() && g.Missed > 0 {
			all = append(all, fmt.Sprintf("Real client %d missed %s of %s (%s).", g.RealClient, formatNumber(g.Missed),
				countNoun(g.expectedCount(), "message"), formatPercent(g.Missed, g.expectedCount())))
		}
	}
	return all
}

// checkRealClients holds each real client alone to the upper limits in percent, or its losses would vanish among the imitations.
func (r *Report) checkRealClients(all []Expectation) error {
	if isOnlyClient := len(r.Total.Groups) == 1; isOnlyClient {
		return nil
	}
	limits := slices.DeleteFunc(slices.Clone(all), func(e Expectation) bool { return !e.isPercent || e.op[0] != '<' })
	var errs []error
	for _, g := range r.Total.Groups {
		alone := Report{Total: Outcome{Deliveries: g.Deliveries}}
		for _, limit := range limits {
			if err := alone.Check([]Expectation{limit}); err != nil && g.IsReal() {
				errs = append(errs, fmt.Errorf("%w for %s", err, r.Name(g.Kind)))
			}
		}
	}
	return errors.Join(errs...)
}
