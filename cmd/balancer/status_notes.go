package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/internal/program/escape"
)

// note is a line below the table of `balancer status`. Servers with an equal note share one line.
type note struct {
	singular, plural string // These formats take the names of the servers, and begin the line.
	text             string
}

// reasonSuperseded is the status reason of a comet whose name another comet has taken.
const reasonSuperseded = "superseded"

func notesOf(c *balancer.CometStatus) (notes []note) {
	isFailing := c.State == balancer.Suspect.String() || c.State == balancer.Down.String()
	if isFailing && c.Explanation != "" {
		notes = append(notes, note{"Comet %s is", "Each of the comets %s is", c.State + ". " + c.Explanation})
	}
	if c.CheckError != "" {
		notes = append(notes, note{"The last check of comet %s failed:", "The last checks of comets %s failed:", c.CheckError})
	}
	for _, warning := range c.Warnings {
		notes = append(notes, note{"Warning about comet %s:", "Warning about comets %s:", warning})
	}
	if c.Reason == reasonSuperseded {
		text := c.URL + " has been replaced by a newer comet with the same name. To run both, give each its own --name."
		notes = append(notes, note{"Comet %s at", "Comets %s at", text})
	}
	if c.Drain != nil && c.Drain.Paused != "" {
		notes = append(notes, note{"The drain of comet %s is paused.", "The drains of comets %s are paused.", c.Drain.Paused})
	}
	if hasPendingDrain(c) {
		notes = append(notes, note{"When %s is back, it", "When %s are back, they", "will get no new sessions: " + strings.Join(c.Drains, ", ")})
	}
	return notes
}

// printServerNotes prints each note once, with the names of all the servers that it applies to.
func printServerNotes(w io.Writer, comets []balancer.CometStatus) {
	var notes []note
	names := map[note][]string{}
	for _, c := range comets {
		for _, n := range notesOf(&c) {
			if names[n] == nil {
				notes = append(notes, n)
			}
			names[n] = append(names[n], strconv.Quote(c.Called()))
		}
	}
	for _, n := range notes {
		fmt.Fprintln(w, n.subject(names[n], len(comets)), escape.Text(n.text))
	}
}

// maxNamesOfAll is how many servers are named in a note that applies to all of them.
const maxNamesOfAll = 3

// subject returns the beginning of the line, for the named ones of a total number of servers.
func (n note) subject(names []string, total int) string {
	switch {
	case len(names) == 1:
		return fmt.Sprintf(n.singular, names[0])
	case len(names) == total && total > maxNamesOfAll:
		return fmt.Sprintf(n.plural, fmt.Sprintf("%s and the other %d", names[0], total-1))
	}
	return fmt.Sprintf(n.plural, strings.Join(names, ", "))
}

// printBalancerNotes prints what concerns no server of the table.
func printBalancerNotes(w io.Writer, o *overview) {
	printAbsentDrains(w, o.AbsentDrains)
	if len(o.NeedRestart) > 0 {
		fmt.Fprintf(w, "These changed settings take effect only when you restart the balancer: %s\n", escape.Text(strings.Join(o.NeedRestart, ", ")))
	}
}

// maxAbsentDrains is how many drains of absent servers are printed, so that the table stays on the screen.
const maxAbsentDrains = 10

func printAbsentDrains(w io.Writer, names []string) {
	for _, name := range names[:min(len(names), maxAbsentDrains)] {
		fmt.Fprintf(w, "Absent server %q is still drained; a successor may get no sessions until you undrain it.\n", name)
	}
	if more := len(names) - maxAbsentDrains; more > 0 {
		fmt.Fprintf(w, "GET /absent-drains at the admin address lists these and %d more.\n", more)
	}
}
